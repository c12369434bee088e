package feed

import (
	"testing"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A watch has to read a revision that is only partly announced.
func TestFeed_HearsPartOfARevision(t *testing.T) {
	f, p := silentFeed()
	defer p.Leave()
	f.ApplyPage(&wire.ChangesPage{Next: 8, Skip: 1, Changes: []*wire.Change{{Revision: 8, Record: &fsmpb.Record{Key: []byte("k")}}}})
	if first, _ := p.Unread(1); first != 8 || p.Next().Since != 8 {
		t.Errorf("got the unread revision %d and a change after %d, want 8 for both", first, p.Next().Since)
	}
}

// A local replica that catches up wakes no subscriber for changes that other nodes have announced.
// A reset does not lower the announced revision.
func TestFeed_ReplicaCatchesUp(t *testing.T) {
	f, p := silentFeed()
	defer p.Leave()
	f.announceUnknown(100)
	f.Reset(0)
	next := p.Next()
	f.Changed([]byte("k"), 50)
	if p.Next() != next {
		t.Error("woken for revision 50, of which was told before 100")
	}
	f.Changed([]byte("k"), 101)
	if p.Next() == next {
		t.Error("not woken for revision 101")
	}
}

// While the feed reads what the local replica has not reported, it leaves later changes to that read.
func TestFeed_PostponesLaterChanges(t *testing.T) {
	f, p := silentFeed()
	defer p.Leave()
	f.Passed(10)
	f.unreported = 20
	f.Changed([]byte("k"), 21)
	f.Passed(22)
	f.Reset(23)
	if first, _ := p.Unread(1); first != 11 || p.Next().Since != 0 || f.unreported != 23 {
		t.Errorf("got the unread revision %d, a change after %d and a read up to %d, want 11, 0 and 23", first, p.Next().Since, f.unreported)
	}
}

// Unread skips only revisions without a change under the prefix, and ends a read before a long run of
// other keys.
func TestSubscription_Unread(t *testing.T) {
	f, p := silentFeed()
	defer p.Leave()
	want := func(from, wantFirst fsm.Revision, wantLimit uint32) {
		t.Helper()
		if first, limit := p.Unread(from); first != wantFirst || limit != wantLimit {
			t.Errorf("Unread(%d): got %d and the limit %d, want %d and %d", from, first, limit, wantFirst, wantLimit)
		}
	}
	f.Changed([]byte("k"), 5)
	f.Changed([]byte("k"), 7)
	for range longRun {
		f.Changed([]byte("other"), 8)
	}
	f.Changed([]byte("k"), 9)
	f.Passed(20)
	want(1, 5, 2)
	want(6, 7, 1)
	want(8, 9, 1)
	want(10, 21, 0)
	want(30, 30, 0)

	f.announceUnknown(40)
	want(8, 9, 0)
	want(10, 21, 0)
	want(30, 30, 0)

	for r := range fsm.Revision(maxSpans) {
		f.Changed([]byte("k"), 50+r)
	}
	want(8, 8, 0)
	want(40, 40, 0)
	want(41, 50, maxSpans)
}

// silentFeed returns a feed that polls no other node, and a subscription to the prefix "k".
func silentFeed() (*Feed, *Subscription) {
	f := New(nil, nil, &router.Router{Local: &shard.Local{}})
	f.running = true
	return f, f.Join("k")
}
