package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A read sees every change that a watch on the same node has reported, even if the owner applies
// the change later than other replicas.
func TestAsk_SeesWhatAWatchTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMachine(t, memnet.New(memnet.Options{})).open(t, memAddr(0), func(c *Config) { c.Bootstrap = 1 })
		awaitReady(t, n)
		s, g := n.ShardAt(1), n.shardParts(1)
		was, err := s.Put(t.Context(), "k", []byte("old"), nil)
		if err != nil {
			t.Fatal(err)
		}
		g.router.Saw(was + 1) // as a watch would that reads from a faster replica
		answers := make(chan string, 2)
		for _, read := range []func() (string, error){
			func() (string, error) {
				reply, _, err := g.router.Ask(t.Context(), "get", &wire.OwnerRequest{Ask: &wire.OwnerRequest_Read{Read: &wire.Read{Key: []byte("k")}}})
				return string(reply.GetRead().GetRecord().GetValue()), err
			},
			func() (string, error) {
				r, err := s.Get(t.Context(), "k")
				return string(r.Value), err
			},
		} {
			go func() { // stops when answered
				got, err := read()
				if err != nil {
					t.Error(err)
				}
				answers <- got
			}()
		}
		time.Sleep(100 * time.Millisecond)
		if n := len(answers); n > 0 {
			t.Errorf("%d reads answered from before the change", n)
		}
		if _, err := s.Put(t.Context(), "k", []byte("new"), nil); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if got := <-answers; got != "new" {
				t.Errorf("got %q, want %q", got, "new")
			}
		}
	})
}
