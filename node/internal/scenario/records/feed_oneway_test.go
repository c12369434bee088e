//go:build integration

package records_test

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A barredEndpoint cannot dial one address, if that is set.
type barredEndpoint struct {
	*memnet.Endpoint
	from *atomic.Pointer[string]
}

func (b barredEndpoint) Dial(ctx context.Context, p transport.Proto, addr string) (net.Conn, error) {
	if from := b.from.Load(); from != nil && *from == addr {
		return nil, syscall.ECONNREFUSED
	}
	return b.Endpoint.Dial(ctx, p, addr)
}

// barring stops node i from dialling the address in barred[i].
func barring(barred *[3]atomic.Pointer[string]) func(i int, e *env.Env) {
	return func(i int, e *env.Env) {
		listen := e.Listen
		e.Listen = func(bind, advertise string, log hclog.Logger) (transport.Transport, error) {
			p, err := listen(bind, advertise, log)
			if err != nil {
				return nil, err
			}
			return barredEndpoint{p.(*memnet.Endpoint), &barred[i]}, nil
		}
	}
}

// The local replica hears its leader but cannot reply, so it is never sent what it missed and never
// looks for another leader. A watch on that node is served by another replica.
func TestWatch_ReplicaCannotAnswer(t *testing.T) {
	var barred [3]atomic.Pointer[string]
	harness.Run(t, 3, &nodetest.Options{Env: barring(&barred)}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		s := c.Node(owner).ShardAt(1)
		m := c.Mirror(c.Node(i).ShardAt(1), "k", nil)
		time.Sleep(time.Second)
		put := func(what string, within time.Duration, want int) {
			t.Helper()
			harness.MustPut(t, s, "k", what)
			c.Heal()
			time.Sleep(within)
			if got, _ := m.Events(); got != want || m.Err() != nil {
				t.Errorf("%s: got %d events, %v, want %d", what, got, m.Err(), want)
			}
		}
		addr := c.Addr(owner)
		barred[i].Store(&addr)
		c.Reject(i, owner) // for as long as the first put takes, of which the replica hears nothing; then only the owner can connect
		put("at first", 5*time.Second, 1)
		put("later", time.Second, 2)
		barred[i].Store(nil)
		time.Sleep(5 * time.Second)
		put("no longer", time.Second, 3)
		m.Stop()
	})
}

// A replica that hears its leader but cannot reply knows only a former owner. WatchOwners on that
// node uses another replica.
func TestNode_WatchOwners_ReplicaCannotAnswer(t *testing.T) {
	var barred [3]atomic.Pointer[string]
	harness.Run(t, 3, &nodetest.Options{Env: barring(&barred)}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1) // which it is to be, as all have settled
		other, here := harness.Others(c, owner)[0], harness.Others(c, owner)[1]
		ctx, cancel := context.WithCancel(t.Context())
		var last atomic.Uint64 // the token
		var watch sync.WaitGroup
		watch.Go(func() { // stops with ctx
			for o, err := range c.Node(here).WatchOwners(ctx) {
				if err == nil && o.Shard == 1 {
					last.Store(uint64(o.Token))
				}
			}
		})
		harness.Inspect(c.Node(owner)).HandOver(1, c.Node(other).ID())
		addr := c.Addr(owner)
		barred[here].Store(&addr)
		c.Reject(here, owner) // what is open breaks
		c.Heal()
		c.AwaitOwnedBy(1, owner)
		time.Sleep(10 * time.Second)
		if o, ok := c.Node(owner).ShardAt(1).Owned(); !ok || last.Load() != uint64(o.Token()) {
			t.Errorf("the last owner told has token %d, want %d", last.Load(), o.Token())
		}
		cancel()
		watch.Wait()
		barred[here].Store(nil)
	})
}

// A restarted node that can dial its peers but cannot be dialled is not ready. Otherwise a rollout
// would continue and give the next node the same fault.
func TestNode_Handler_OutOfReach(t *testing.T) {
	var barred [3]atomic.Pointer[string]
	harness.Run(t, 3, &nodetest.Options{Env: barring(&barred)}, func(t *testing.T, c *nodetest.Cluster) {
		addr := c.Addr(2)
		barred[0].Store(&addr)
		barred[1].Store(&addr)
		c.Shutdown(2)
		c.Restart(2)
		time.Sleep(time.Minute)
		harness.WantStatus(t, "out of reach", c.Node(2), "/readyz", http.StatusServiceUnavailable)
		barred[0].Store(nil)
		barred[1].Store(nil)
		c.Await("the node to be ready", func() bool { return harness.Probe(c.Node(2), "/readyz").Code == http.StatusOK })
	})
}
