//go:build unix

package main

import (
	"net/http"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
)

// runDemo runs the demo and exits, unless this process is to run the service.
func runDemo() {
	demo.New(1, time.Minute).Run(script)
}

// script is the demo: a rolling restart under load, and then a crash.
func script(c *demo.Cluster) {
	servers := []string{"orders-1", "orders-2", "orders-3"}
	c.Start(servers...)
	c.StartWith([]string{"-stateless"}, "client")
	c.Await("instances=3", "client")
	for _, name := range servers {
		c.Stop(name)
		c.Start(name)
		c.Await("instances=3", "client")
	}
	c.Kill("orders-2")
	c.Await("instances=2", "client")
	c.Request("orders-1", "GET", "/discovery/services/orders", "", http.StatusOK)
}
