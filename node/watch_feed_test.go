package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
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
	return &watch{s: &Shard{n: &Node{rt: rt}}, g: &shardParts{feed: f, router: r}}, p
}

// A watch that read from a replica behind the feed reads again instead of waiting for a change that
// was already announced.
func TestWatch_LooksAgainBehindTheFeed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, p := silentFeed()
		defer p.Leave()
		w.g.feed.Reset(10, 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := w.wait(ctx, p, p.Next(), 9); err != nil {
			t.Errorf("a look up to 9 when the feed has heard of 10: got %v, want another look at once", err)
		}
		if err := w.wait(ctx, p, p.Next(), 10); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a look up to 10: got %v, want it to wait", err)
		}
	})
}

// A watch also reads again if the change was announced before the feed restarted. Otherwise it
// would stay behind until its history is compacted.
func TestWatch_LooksAgainBehindAFormerFeed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, p := silentFeed()
		defer p.Leave()
		w.g.feed.Passed(100)
		q := w.g.feed.Join("q")
		defer q.Leave()
		w.next = 100
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := w.wait(ctx, q, q.Next(), 99); err != nil {
			t.Errorf("a look up to 99 when 100 was told: got %v, want another look", err)
		}
	})
}

// A watch skips no change if the local replica is removed after announcing part of a batch.
func TestWatch_NoJumpOverATellingReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, p := silentFeed()
		defer p.Leave()
		w.g.feed.Passed(100)
		w.g.feed.Changed([]byte("k"), 101)
		w.g.feed.Reset(0, 0)
		w.next = 101
		next := p.Next()
		w.g.feed.Changed([]byte("k"), 104)
		if err := w.wait(t.Context(), p, next, 100); err != nil || w.next != 101 {
			t.Errorf("got %d and %v, want to go on at 101", w.next, err)
		}
	})
}

// A watch skips to the revision that woke it only if nothing under its prefix can have changed
// earlier. A newly opened local replica that lags behind the feed prevents the skip.
func TestWatch_NoJumpOverWhatAReplicaLacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		change := func(r uint64) *wire.ChangesPage {
			return &wire.ChangesPage{Next: r + 1, Changes: []*wire.Change{{Revision: r, Record: &fsmpb.Record{Key: []byte("k")}}}}
		}
		for _, c := range []struct {
			seen, want fsm.Revision // up to where the watch has looked, and where it is to go on
		}{{90, 91}, {100, 200}} {
			w, p := silentFeed()
			w.g.feed.ApplyPage(change(100))
			w.g.feed.Reset(0, 90) // a replica has opened with what was up to there
			w.next = c.seen + 1
			next := p.Next()
			time.AfterFunc(time.Millisecond, func() { w.g.feed.ApplyPage(change(200)) })
			if err := w.wait(t.Context(), p, next, c.seen); err != nil || w.next != c.want {
				t.Errorf("after a look up to %d: got %d and %v, want to go on at %d", c.seen, w.next, err, c.want)
			}
			p.Leave()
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
