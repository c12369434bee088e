package node

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/feed"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// silentFeed returns a watch whose feed polls no other node, and a subscription to the prefix "k".
func silentFeed() (*watch, *feed.Subscription) {
	rt := base.NewRuntime(base.Config{}, &env.Env{}, hclog.NewNullLogger(), nil)
	r := &router.Router{Local: &shard.Local{}}
	f := feed.New(rt, nil, r)
	p := f.Join("k")
	rt.Cancel()
	p.Next() // starts the poller, which exits at once and is not started again
	rt.Tasks.Close()
	return &watch{s: &Shard{n: &Node{rt: rt}}, g: &shardParts{feed: f, router: r}, subscription: p}, p
}

// A watch that read from a replica behind the feed reads again instead of waiting for a change that
// was already announced, even before the watch subscribed. Otherwise it would stay behind until its
// history is compacted.
func TestWatch_LooksAgainBehindTheFeed(t *testing.T) {
	t.Parallel()
	w, p := silentFeed()
	defer p.Leave()
	w.g.feed.Changed([]byte("k"), 100)
	w.g.feed.Passed(100)
	later := w.g.feed.Join("q")
	defer later.Leave()
	for _, subscription := range []*feed.Subscription{p, later} {
		for position, want := range map[Revision]bool{100: false, 101: true} {
			w.next, _ = subscription.Unread(position)
			if got := w.caughtUp(subscription.Next()); got != want {
				t.Errorf("at revision %d when 100 was announced: got caught up %v, want %v", position, got, want)
			}
		}
	}
}

// A watch skips no change if the local replica is removed after announcing part of a batch.
func TestWatch_NoJumpOverATellingReplica(t *testing.T) {
	t.Parallel()
	w, p := silentFeed()
	defer p.Leave()
	w.g.feed.Passed(100)
	w.g.feed.Changed([]byte("k"), 101)
	w.g.feed.Reset(0)
	next := p.Next()
	w.g.feed.Changed([]byte("k"), 104)
	w.next, _ = p.Unread(101)
	if w.next != 101 || w.caughtUp(next) {
		t.Errorf("got %d and caught up %v, want a read at 101", w.next, w.caughtUp(next))
	}
}

// A watch skips to the revision that woke it only if nothing under its prefix can have changed
// earlier, also after a local replica has opened that lags behind the feed.
func TestWatch_NoJumpOverWhatAReplicaLacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		change := func(r uint64) *wire.ChangesPage {
			return &wire.ChangesPage{Next: r + 1, Changes: []*wire.Change{{Revision: r, Record: &fsmpb.Record{Key: []byte("k")}}}}
		}
		w, p := silentFeed()
		defer p.Leave()
		w.g.feed.ApplyPage(change(100))
		w.g.feed.Reset(90) // a replica has opened with what was up to there
		next := p.Next()
		w.next, _ = p.Unread(91)
		if w.next != 100 || w.caughtUp(next) {
			t.Errorf("after a look up to 90: got %d and caught up %v, want a read at 100", w.next, w.caughtUp(next))
		}
		w.next = 101
		time.AfterFunc(time.Millisecond, func() { w.g.feed.ApplyPage(change(200)) })
		if err := w.wait(t.Context(), next); err != nil || w.next != 200 {
			t.Errorf("after a look up to 100: got %d and %v, want to go on at 200", w.next, err)
		}
	})
}

// Progress events come only between revisions. Event.More is correct across pages.
func TestWatch_PartOfARevision(t *testing.T) {
	t.Parallel()
	w, p := silentFeed()
	defer p.Leave()
	var got []Event
	w.progressDue, w.progressRevision = true, 7
	w.yield = func(e Event, _ error) bool {
		got = append(got, e)
		return true
	}
	change := func(at uint64) *wire.Change { return &wire.Change{Revision: at, Record: &fsmpb.Record{}} }
	for _, page := range []*wire.ChangesPage{
		{Changes: []*wire.Change{change(8), change(8)}, Next: 8, Skip: 2, Revision: 8},
		{Changes: []*wire.Change{change(8), change(9)}, Next: 10, Revision: 9},
	} {
		if more, err := w.emitPage(t.Context(), page); !more || err != nil {
			t.Fatal(more, err)
		}
	}
	var told []string
	for _, e := range got {
		told = append(told, fmt.Sprint(e.Type, e.Revision, e.More))
	}
	want := []string{"put 8 true", "put 8 true", "put 8 false", "put 9 false", "progress 9 false"}
	if diff := cmp.Diff(want, told); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}

// A watch of one key neither reports nor remembers keys with the same prefix.
func TestWatch_OneKey(t *testing.T) {
	t.Parallel()
	w, p := silentFeed()
	defer p.Leave()
	var got []string
	w.prefix, w.o.exact, w.knownRecords = "k", true, map[string]knownRecord{}
	w.yield = func(e Event, _ error) bool {
		got = append(got, e.Record.Key)
		return true
	}
	page := &wire.ChangesPage{Next: 11, Revision: 10}
	for i, key := range []string{"k1", "k", "k2"} {
		page.Changes = append(page.Changes, &wire.Change{Revision: uint64(8 + i), Record: &fsmpb.Record{Key: []byte(key)}})
	}
	if more, err := w.emitPage(t.Context(), page); !more || err != nil || w.next != 11 {
		t.Fatal(more, err, w.next)
	}
	if len(got) != 1 || got[0] != "k" || len(w.knownRecords) != 1 {
		t.Errorf("told %q, remembers %v, want k alone", got, w.knownRecords)
	}
}
