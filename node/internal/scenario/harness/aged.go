package harness

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/memnet"
)

// LengthenLog adds that many MiB to the shard's log, and nothing to its state.
func LengthenLog(t *testing.T, s *node.Shard, mib int) {
	t.Helper()
	o := &node.LockOptions{Value: make([]byte, 64<<10)}
	for range mib * 16 {
		l, err := s.Lock(t.Context(), "aged", o)
		if err == nil {
			err = l.Unlock(t.Context())
		}
		if err != nil {
			t.Errorf("lengthen the log: %v", err)
			return
		}
	}
}

// AddTimers writes that many hundred records that expire after a day.
func AddTimers(t *testing.T, s *node.Shard, hundreds int) {
	t.Helper()
	Concurrently(100, func(writer int) {
		for i := range hundreds {
			if _, err := s.Put(t.Context(), fmt.Sprintf("aged/%d/%d", writer, i), nil, &node.PutOptions{TTL: 24 * time.Hour}); err != nil {
				t.Errorf("add a timer: %v", err)
				return
			}
		}
	})
}

// AddDeparted lets that many clients join the cluster. Half of them then crash, and the others shut down.
func AddDeparted(c *nodetest.Cluster, clients int) {
	for k := range clients {
		i := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.Await("the client to join", func() bool { return c.Node(i).Status().State == node.StateRunning })
		if k%2 == 0 {
			c.Kill(i)
		} else {
			c.Shutdown(i)
		}
	}
	c.Await("gossip to notice the departures", Throttle(func() bool {
		for _, n := range c.Nodes() {
			for m := range n.Members() {
				if m.State == node.MemberSuspect {
					return false
				}
			}
			if len(Alive(n)) != len(c.Nodes()) {
				return false
			}
		}
		return true
	}))
}

// RaftTraffic counts what all nodes send to replicate their shards.
type RaftTraffic struct {
	Bytes  atomic.Int64 // of messages and states
	States atomic.Int64 // attempts to send a state
}

// Env is a value for nodetest.Options.Env.
func (r *RaftTraffic) Env(_ int, e *env.Env) {
	listen := e.Listen
	e.Listen = func(bind, advertise string, l hclog.Logger) (transport.Transport, error) {
		t, err := listen(bind, advertise, l)
		if err != nil {
			return nil, err
		}
		return countedEndpoint{t.(*memnet.Endpoint), r}, nil
	}
}

type countedEndpoint struct {
	*memnet.Endpoint
	traffic *RaftTraffic
}

func (e countedEndpoint) Dial(ctx context.Context, p transport.Proto, addr string) (net.Conn, error) {
	c, err := e.Endpoint.Dial(ctx, p, addr)
	if err != nil || p != transport.Raft && p != transport.Snapshot {
		return c, err
	}
	if p == transport.Snapshot {
		e.traffic.States.Add(1)
	}
	return countedConn{c, &e.traffic.Bytes}, nil
}

type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.bytes.Add(int64(n))
	return n, err
}
