//go:build integration

package cluster_test

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
)

// logOfNode0 returns options that send the log of node 0 to log.
func logOfNode0(log *harness.Log, level hclog.Level) *nodetest.Options {
	return &nodetest.Options{Config: func(i int, c *node.Config) {
		if i == 0 {
			c.Logger = log.Logger(level)
		}
	}}
}

// dragonboat logs nothing at Info or above while a cluster starts.
func TestLog_RaftIsQuiet(t *testing.T) {
	var log harness.Log
	harness.Run(t, 3, logOfNode0(&log, hclog.Info), func(t *testing.T, _ *nodetest.Cluster) {
		log.Want(t, "[INFO]")
		if got := log.Count("pkg=raft"); got > 0 {
			t.Errorf("got %d lines about Raft's internals, want none", got)
		}
	})
}

// noUDP is a transport behind a firewall that drops UDP.
type noUDP struct{ transport.Transport }

func (noUDP) WriteTo([]byte, string) error { return nil }

// A lasting problem is logged about once a minute, with a count, and once more when the node stops.
func TestLog_RepeatsAreLimited(t *testing.T) {
	var log harness.Log
	o := logOfNode0(&log, hclog.Warn)
	o.Env = func(_ int, e *env.Env) {
		wrapTransport(e, func(inner transport.Transport, _ string) transport.Transport { return noUDP{inner} })
	}
	harness.Run(t, 2, o, func(t *testing.T, c *nodetest.Cluster) {
		time.Sleep(30 * time.Second)
		log.Want(t, "UDP")
		before := log.Count("\n")
		time.Sleep(time.Minute)
		if got := log.Count("\n") - before; got != 1 || log.Count("repeats=") != 1 {
			t.Errorf("got %d lines in a minute and %d counts, want one line with a count", got, log.Count("repeats="))
		}
		c.Close(0)
		if got := log.Count("repeats="); got != 2 {
			t.Errorf("got %d counts after Close, want 2", got)
		}
	})
}
