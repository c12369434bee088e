package membership

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/memnet"
)

// If the name server is slower than a round's timeout, the lookup continues so that the next round
// has the answer, and Sought waits for that round. An answer is never reused, because the name may
// resolve differently by then.
func TestMembership_SlowLookup(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		var leads atomic.Value // the address that the name resolves to
		var under atomic.Int32 // lookups in progress
		leads.Store("10.0.0.1")
		a := w.start(record(1, addrOf(1)), nil)
		b := w.start(record(2, addrOf(2)), []string{"app.internal:7400"}, func(c *Config) {
			c.Lookup = func(ctx context.Context, _ string) ([]string, error) {
				if under.Add(1) > 1 {
					t.Error("a name is looked up twice at one time")
				}
				defer under.Add(-1)
				select {
				case <-time.After(lookupWait + time.Second):
					return []string{leads.Load().(string)}, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
		})
		began := time.Now()
		<-b.Sought()
		if _, known := b.Member(a.Self().ID); !known {
			t.Errorf("after %v all addresses were tried, and the member at one of them is not known", time.Since(began))
		}
		leads.Store("10.0.0.3")
		a.kill()
		c := w.start(record(3, addrOf(3)), nil)
		w.until(time.Minute, "they see each other", func() bool { return converged([]*testNode{b, c}) })
	})
}

// v4only is the transport of a host without IPv6.
type v4only struct{ *memnet.Endpoint }

func (e v4only) Dial(ctx context.Context, p transport.Proto, addr string) (net.Conn, error) {
	if strings.HasPrefix(addr, "[") {
		return nil, &net.OpError{Op: "dial", Err: syscall.EADDRNOTAVAIL}
	}
	return e.Endpoint.Dial(ctx, p, addr)
}

// A name may also resolve to an address family that the host lacks, as localhost may to ::1. That
// causes no delay, because no peer can be reached there.
func TestMembership_Sought_WithoutIPv6(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		began := time.Now()
		s := w.start(record(1, addrOf(1)), []string{"localhost:7400"}, func(c *Config) {
			c.Transport = v4only{c.Transport.(*memnet.Endpoint)}
			c.Lookup = func(context.Context, string) ([]string, error) { return []string{"127.9.9.9", "::1"}, nil }
		})
		<-s.Sought()
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}
