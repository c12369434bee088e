//go:build unix

package main

import (
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
)

// runDemo runs the demo and exits, unless this process is to run the service.
func runDemo() {
	p := demo.New(6, 2*time.Minute)
	blows := p.Flags.Int("blows", 4, "how often the demo kills or pauses a process that is billing")
	p.Run(func(c *demo.Cluster) { script(c, *blows) })
}

// script is the demo: a process that is billing is killed and paused in turn.
func script(c *demo.Cluster, blows int) {
	c.Start("app-1", "app-2", "app-3")
	c.Next("billed failing=0")
	for i := range blows {
		name := c.Next("billing customer")
		if i%2 == 0 {
			c.Kill(name)
			c.Next("billed failing=0")
			c.Start(name)
		} else {
			c.Pause(name)
			c.Next("billed failing=0")
			c.Resume(name)
		}
		c.Next("billed failing=0")
	}
}
