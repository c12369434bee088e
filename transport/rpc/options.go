package rpc

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Options configures a Client or a Server. A nil pointer or a zero field selects the default. All
// nodes of a cluster must use the same MaxBody and Dead.
type Options struct {
	// MaxBody is the longest request or answer in bytes. Default 8 MiB.
	MaxBody int
	// Dead is how long a peer may be silent before its connection is broken; a ping goes out every
	// third of it. Default 3 s.
	Dead time.Duration
	// Patient, if set, is asked before each ping. Once it returns true, this side of that connection
	// tolerates three times as much silence, and asks the peer for a third of the pings. It is for
	// clusters with thousands of connections, and must not block.
	Patient func() bool
	// Slack, if set, returns the time to add to Dead and DialTimeout while the process or the network
	// is slow. It must not block.
	Slack func() time.Duration
	// DialSlack, if set, returns the further time that a dial of a distant peer needs. It must not block.
	DialSlack func(addr string) time.Duration
	// Idle is how long a client keeps a connection without calls. Default 1 min.
	Idle time.Duration
	// DialTimeout bounds a dial, regardless of the callers' contexts. Default 2 s.
	DialTimeout time.Duration
	// Lookup resolves a host name to IP addresses. If it is set, a client checks every Idle whether
	// a connection's host name still resolves to the connected address. If not, later calls use a
	// new connection. If Lookup is nil, a connection in use is kept wherever its name points.
	Lookup func(ctx context.Context, host string) ([]string, error)
	// MaxInFlight is how many handlers of one connection run at a time. Default 4096.
	MaxInFlight int
	// Detached, if set, selects the methods whose handlers Server.Close does not wait for.
	Detached func(method uint16) bool
	// Logger receives broken connections at debug level and protocol violations as warnings. Nil
	// discards them.
	Logger hclog.Logger
}

// pingsPerTimeout is how many pings fit into Options.Dead.
const pingsPerTimeout = 3

// withDefaults returns a copy with the zero fields filled in.
func (o *Options) withDefaults() Options {
	var c Options
	if o != nil {
		c = *o
	}
	c.MaxBody = positiveOr(c.MaxBody, 8<<20)
	c.Dead = positiveOr(c.Dead, 3*time.Second)
	c.Idle = positiveOr(c.Idle, time.Minute)
	c.DialTimeout = positiveOr(c.DialTimeout, 2*time.Second)
	c.MaxInFlight = positiveOr(c.MaxInFlight, 4096)
	if c.Slack == nil {
		c.Slack = func() time.Duration { return 0 }
	}
	if c.DialSlack == nil {
		c.DialSlack = func(string) time.Duration { return 0 }
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c
}

// positiveOr returns v, or def if v is zero or negative.
func positiveOr[T int | time.Duration](v, def T) T {
	if v > 0 {
		return v
	}
	return def
}
