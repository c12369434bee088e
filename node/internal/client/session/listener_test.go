package session

import (
	"testing"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// The listener keeps a bounded number of notices for unknown grants. It verifies a grant that was
// requested before notices were dropped, but not a grant requested later.
func TestListener_EarlyNoticesAreBounded(t *testing.T) {
	w := &noticeListener{running: true}
	w.init(&Manager{})
	grantOf := func(t fsm.Token) *Grant {
		g := newGrant()
		g.hold.Init(nil, t, nil)
		return g
	}
	w.add(grantOf(1), w.round())
	before := w.round()
	for i := range 10 * maxEarlyNotices {
		w.notifyHolders(nil, &wire.Notices{Notices: []*wire.Notice{{Token: uint64(i + 2), Ended: i%2 == 0}}}, false)
		if len(w.early) > maxEarlyNotices {
			t.Fatalf("after %d notices: got %d kept, want at most %d", i+1, len(w.early), maxEarlyNotices)
		}
	}
	const forgotten, last = 2, 10*maxEarlyNotices + 1
	if !w.add(grantOf(forgotten), before) || !w.unsure[forgotten] {
		t.Error("a grant whose notice was forgotten is not asked about")
	}
	if g := grantOf(last); !w.add(g, before) || !isClosed(g.revoked.Done()) {
		t.Error("a grant whose notice is kept is not told of it")
	}
	if w.add(grantOf(last-1), before) {
		t.Error("a grant whose end is kept is listened for")
	}
	if !w.add(grantOf(last+1), w.round()) || w.unsure[last+1] {
		t.Error("a grant that was asked for after all that was forgotten is asked about")
	}
	for _, g := range w.grants {
		w.remove(g)
	}
	if len(w.grants)+len(w.unsure) != 0 {
		t.Errorf("after all are gone: got %d grants, %d of them unsure", len(w.grants), len(w.unsure))
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// A reply that reports a gap does not end a grant that arrived during the poll. That grant is
// verified separately. Grants that the reply lists are kept.
func TestListener_GrantDuringGap(t *testing.T) {
	w := &noticeListener{running: true}
	w.init(&Manager{scope: &scope{rt: &base.Runtime{Ctx: t.Context()}}})
	for i, g := range []*Grant{newGrant(), newGrant(), newGrant()} {
		if i == 2 {
			_, cancel, _, newest := w.beginPoll()
			defer cancel()
			if newest != 2 {
				t.Errorf("newest token of the poll: got %d, want 2", newest)
			}
		}
		g.hold.Init(nil, fsm.Token(i+1), nil)
		w.add(g, w.round())
	}
	began := w.round()
	ended := w.notifyHolders(nil, &wire.Notices{Resync: true, Held: []uint64{1}}, true)
	if len(ended) != 1 || ended[0].hold.Token() != 2 {
		t.Errorf("ended: got %v, want grant 2", ended)
	}
	if w.unsure[1] || !w.unsure[3] || w.grants[3] == nil {
		t.Errorf("unsure: got %v, want grant 3", w.unsure)
	}
	late := newGrant()
	late.hold.Init(nil, 4, nil)
	w.add(late, began)
	if !w.unsure[4] {
		t.Error("a grant that was asked for before the gap is not asked about")
	}
}

// newGrant returns a grant whose session can only count lost holds.
func newGrant() *Grant {
	return &Grant{session: &Session{scope: &scope{rt: &base.Runtime{}}}}
}

// While calls wait in a queue, the listener keeps its round between their grants. It asks the owner
// only about a doubtful grant, and not about all that the node holds or waits for.
func TestListener_LongQueue(t *testing.T) {
	w := &noticeListener{running: true}
	w.init(&Manager{scope: &scope{rt: &base.Runtime{Ctx: t.Context()}}})
	w.queued.Add(1)
	round := w.round()
	ctx, cancel, _, _ := w.beginPoll()
	if ctx == nil || w.round() != round {
		t.Fatal("the listener stopped or began a new round while a call was queued")
	}
	defer cancel()
	for token, round := range map[fsm.Token]uint64{1: round, 2: round - 1} {
		g := newGrant()
		g.seq = 10 * uint64(token)
		g.hold.Init(nil, token, nil)
		w.add(g, round)
	}
	_, cancel, unsure, _ := w.beginPoll()
	defer cancel()
	if ops := w.operationsOf(unsure); len(ops) != 1 || ops[0].GetSeq() != 20 {
		t.Errorf("got a question about %v, want one about operation 20 alone", ops)
	}
}
