//go:build unix

package main

import (
	"fmt"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
)

// runDemo runs the demo and exits, unless this process is to run the service.
func runDemo() {
	p := demo.New(4, 90*time.Second)
	workers := p.Flags.Int("workers", 12, "the demo's largest number of workers")
	p.Run(func(c *demo.Cluster) { script(c, *workers) })
}

// script is the demo: the pool grows from three workers and shrinks again.
func script(c *demo.Cluster, workers int) {
	if workers < 4 {
		c.Fail(fmt.Errorf("-workers is %d: give at least 4", workers))
		return
	}
	var all []string
	for i := range workers {
		all = append(all, fmt.Sprintf("worker-%02d", i+1))
	}
	c.Start(all[:3]...)
	c.Await("workers=3", all[:3]...)
	c.StartWith([]string{"-stateless"}, all[3:]...)
	c.Await(fmt.Sprint("workers=", workers), all...)
	c.Stop(all[3:]...)
	c.Await("workers=3", all[:3]...)
}
