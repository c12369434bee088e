package feed

import (
	"testing"

	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A read that lacks a partly announced revision is behind.
func TestFeed_HearsPartOfARevision(t *testing.T) {
	f, p := silentFeed()
	defer p.Leave()
	f.ApplyPage(&wire.ChangesPage{Next: 8, Skip: 3})
	if !p.Behind(7) || p.Behind(8) {
		t.Errorf("after a part of revision 8: a look up to 7 is behind %v, one up to 8 %v; want true, false", p.Behind(7), p.Behind(8))
	}
}

// A local replica that catches up wakes no subscriber for changes that other nodes have announced.
// A reset does not lower the known remote revision.
func TestFeed_ReplicaCatchesUp(t *testing.T) {
	f, p := silentFeed()
	defer p.Leave()
	f.Reset(100, 100)
	next := p.Next()
	f.Changed([]byte("k"), 50)
	if p.Next() != next {
		t.Error("woken for revision 50, of which was told before 100")
	}
	f.Changed([]byte("k"), 101)
	if p.Next() == next {
		t.Error("not woken for revision 101")
	}
	f.Reset(0, 0)
	if !p.Behind(99) || p.Behind(100) {
		t.Errorf("a look up to 99 is behind %v, one up to 100 %v; want true, false", p.Behind(99), p.Behind(100))
	}
}

// silentFeed returns a feed that polls no other node, and a subscription to the prefix "k".
func silentFeed() (*Feed, *Subscription) {
	f := New(nil, nil, &router.Router{Local: &shard.Local{}})
	f.running = true
	return f, f.Join("k")
}
