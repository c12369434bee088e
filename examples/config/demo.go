//go:build unix

package main

import (
	"net/http"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
)

// runDemo runs the demo and exits, unless this process is to run the service.
func runDemo() {
	demo.New(1, 28*time.Second).Run(script)
}

// script is the demo.
func script(c *demo.Cluster) {
	all := []string{"app-1", "app-2", "app-3"}
	c.Start(all...)
	c.Request("app-1", "PATCH", "/flags", `{"NewCheckout":10}`, http.StatusOK)
	c.Await(`"NewCheckout":10`, all...)
	c.Request("app-2", "PATCH", "/flags", `{"NewCheckout":150}`, http.StatusBadRequest)
	c.Kill("app-1")
	c.Request("app-2", "PATCH", "/flags", `{"Banner":"Sale"}`, http.StatusOK)
	c.Start("app-1")
	c.Request("app-1", "GET", "/checkout/7", "", http.StatusOK)
	c.Await(`"Banner":"Sale"`, all...)
}
