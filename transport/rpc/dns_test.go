package rpc_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/rpc"
)

// A named transport dials the address that its single name resolves to.
type named struct {
	transport.Transport
	host atomic.Value // a string
}

func (n *named) leads() string { return n.host.Load().(string) }

func (n *named) Dial(ctx context.Context, p transport.Proto, _ string) (net.Conn, error) {
	return n.Transport.Dial(ctx, p, net.JoinHostPort(n.leads(), "7400"))
}

// A name resolves to a new address while a server still answers at the old one. Calls follow the
// name, although the connection is never idle. Calls in flight get their replies, or end when the
// client closes.
func TestClient_Call_FollowsName(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, w *world) {
		other := rpc.Serve(w.listen(t, "10.0.0.3:7400"), func(context.Context, rpc.Request) ([]byte, error) { return []byte("new"), nil }, nil)
		defer other.Close()
		n := &named{Transport: w.clients}
		n.host.Store("10.0.0.2")
		client := rpc.NewClient(n, &rpc.Options{Lookup: func(context.Context, string) ([]string, error) { return []string{n.leads()}, nil }})
		call := func(method uint16, body []byte) (string, error) {
			b, err := client.Call(context.Background(), "app:7400", method, body)
			return string(b), err
		}
		var wg sync.WaitGroup
		wg.Go(func() { // stops after 100 s
			if got, err := call(methodSleep, sleepBody(100*time.Second)); got != "slept" || err != nil {
				t.Errorf("under way: got %q, %v", got, err)
			}
		})
		wg.Go(func() { // stops when the client closes
			if _, err := call(methodWait, nil); !errors.Is(err, rpc.ErrInterrupted) || !errors.Is(err, net.ErrClosed) {
				t.Errorf("under way at Close: got %v", err)
			}
		})
		synctest.Wait()
		n.host.Store("10.0.0.3")
		var last string
		for range 15 {
			var err error
			last, err = call(methodEcho, []byte("old"))
			if err != nil {
				t.Error(err)
			}
			time.Sleep(10 * time.Second)
		}
		if last != "new" {
			t.Errorf("after 140 s the answer is %q, want that of the new address", last)
		}
		client.Close()
		wg.Wait()
	})
}
