//go:build unix

package main

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
)

// runDemo runs the demo and exits, unless this process is to run the service.
func runDemo() {
	p := demo.New(6, 40*time.Second)
	clients := p.Flags.Int("clients", 8, "the demo's number of clients")
	p.Run(func(c *demo.Cluster) { script(c, *clients) })
}

// script is the demo: a rolling restart under load, and then a crash.
func script(c *demo.Cluster, clients int) {
	all := []string{"app-1", "app-2", "app-3"}
	anyCustomer := func() string { return fmt.Sprintf("/customers/%d?amount=1", rand.IntN(20)) }
	c.Start(all...)
	c.Load(clients, anyCustomer, func() {
		for _, name := range all {
			c.Stop(name)
			c.Start(name)
			c.Request(name, "POST", "/customers/42?amount=10", "", http.StatusOK)
		}
	})
	c.Load(clients, anyCustomer, func() {
		c.Kill("app-2")
		c.Start("app-2")
	})
	c.Request("app-2", "POST", "/customers/42?amount=10", "", http.StatusOK)
}
