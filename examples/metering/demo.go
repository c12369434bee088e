//go:build unix

package main

import (
	"net/http"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
)

// runDemo runs the demo and exits, unless this process is to run the service.
func runDemo() {
	demo.New(4, time.Minute).Run(script)
}

// script is the demo: the usage, the event's ID and the alarm survive a crash of every process.
func script(c *demo.Cluster) {
	all := []string{"meter-1", "meter-2", "meter-3"}
	c.Start(all...)
	c.Request(all[0], "PUT", "/meters/acme/events/1?units=2000", "", http.StatusTooManyRequests)
	c.Request(all[1], "PUT", "/meters/acme/events/2?units=600", "", http.StatusOK)
	for _, name := range all {
		c.Kill(name)
	}
	c.Start(all...)
	c.AwaitAny("invoice")
	c.Request(all[2], "PUT", "/meters/acme/events/2?units=600", "", http.StatusOK)
	c.Request(all[0], "GET", "/meters/acme", "", http.StatusOK)
}
