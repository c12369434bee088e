package workload

import (
	"context"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node/discovery"
)

// registrationTTL is shorter than many faults, so that registrations expire and must be renewed.
const registrationTTL = 3 * time.Second

// Discovery registers the process's server and calls the listed instances. After healing, every
// node must list its own instance and no dead instance, and complete a call.
func Discovery(c *Client) {
	const service = history.DiscoveredService
	c.serve()
	c.Web.mux.Handle("POST /"+service+"/", c.handler(func(*http.Request) bool { return true }))
	c.Go(func(ctx context.Context) {
		c.Record(history.Event{Kind: history.Registered, Value: c.Web.addr(), Note: c.N.ID()})
		options := &discovery.RegisterOptions{TTL: registrationTTL, Linger: time.Millisecond}
		_ = discovery.Register(ctx, c.N, discovery.Service{Name: service, Addr: c.Web.addr()}, options) // ends with ctx or the node
	})
	progress := c.Activity(c.Node, "discovery")
	c.Go(func(ctx context.Context) {
		list, err := discovery.Watch(ctx, c.N, service, nil)
		for ; err != nil; list, err = discovery.Watch(ctx, c.N, service, nil) {
			if !sleep(ctx, retryInterval) {
				return
			}
		}
		defer list.Close()
		balanced, seen := discovery.NewTransport(list, c.Web.transport), map[string]bool{}
		for c.Pause(ctx, time.Second) {
			began, instances := c.Now(), list.Instances()
			for _, instance := range instances {
				if !seen[instance.Addr] {
					seen[instance.Addr] = true
					c.Record(history.Event{Kind: history.Listed, Value: instance.Addr, Note: instance.NodeID})
				}
			}
			if c.post(ctx, balanced, service, service, "call") && c.upToDate(ctx, instances) {
				progress(began)
			}
		}
	})
}

// upToDate reports whether the instances include this process and all accept connections.
func (c *Client) upToDate(ctx context.Context, instances []discovery.Instance) (listed bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, instance := range instances {
		conn, err := c.Web.Dial(ctx, "tcp", instance.Addr)
		if err != nil {
			return false
		}
		conn.Close()
		listed = listed || instance.Addr == c.Web.addr()
	}
	return listed
}
