package moves

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// Entries are entries in no order, of which some may be repeated.
type Entries []Entry

// Stored returns the stored entries of some subjects, including those from before a partition was split.
func (r *Recorder) Stored(ctx context.Context, subjects ...Subject) (Entries, error) {
	var all []Subject
	for _, s := range subjects {
		all = append(all, s.lineage()...)
	}
	return r.store.read(ctx, all)
}

// Recent returns the latest entry that a node has in memory for each subject. That includes the beginning
// of its last hold, however old. A node that is still starting has no entries.
func (r *Recorder) Recent(ctx context.Context, node string, subjects ...Subject) (Entries, error) {
	return r.recent(ctx, node, math.MaxUint64, subjects...)
}

func (r *Recorder) recent(ctx context.Context, node string, below fsm.Token, subjects ...Subject) (entries Entries, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 2*r.rt.Allow(answerTime))
	defer cancel()
	var q question
	for _, s := range subjects {
		q.Entries = append(q.Entries, s.below(below))
	}
	a, err := r.ask(ctx, node, q)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil, nil
	}
	for i, e := range a.Entries {
		if e.Token != 0 {
			e.Subject = subjects[i]
			entries = append(entries, e)
		}
	}
	return entries, err
}

// AskOwner asks the new owner of a shard about the change that gave it a token. The result is zero if that
// node does not say.
func (r *Recorder) AskOwner(ctx context.Context, node string, shard int, token fsm.Token) Details {
	syncx.Sleep(ctx, r.rt.Allow(gatherTime))                 // A replica can apply the claim before the owner does.
	entries, _ := r.recent(ctx, node, token+1, Shard(shard)) // After an error, there are no entries.
	if len(entries) == 0 || entries[0].Token != token {
		return Details{}
	}
	return entries[0].Details
}

// ShownFrom returns the date from which entries are shown.
func (r *Recorder) ShownFrom() time.Time { return r.rt.Env.Date().Add(-retention) }

// Latest returns the last entry of some subjects, or the zero value.
func (es Entries) Latest(subjects ...Subject) Entry {
	sorted := es.sorted(subjects)
	if len(sorted) == 0 {
		return Entry{}
	}
	return sorted[len(sorted)-1]
}

// Changes returns each change of a subject's holder once, newest first.
func (es Entries) Changes(s Subject) (changes []Entry) {
	var last Entry
	for _, e := range es.sorted(s.lineage()) {
		if e.Cause == "" {
			continue
		}
		repeated := e.Token == last.Token && e.To == last.To
		if len(changes) > 0 && (repeated || last.To.ID == "") {
			changes = changes[:len(changes)-1]
			if e.Cause == Placed || e.Cause == Unknown {
				e.From, e.Cause = last.From, last.Cause
			}
		}
		e.From.Name = cmp.Or(e.From.Name, es.nameOf(e.From.ID))
		changes = append(changes, e)
		last = e
	}
	slices.Reverse(changes)
	return changes
}

// sorted returns the entries of some subjects, oldest first.
func (es Entries) sorted(subjects []Subject) []Entry {
	rank := func(e Entry) int {
		switch {
		case e.To.ID == "":
			return 2
		case e.Corrected:
			return 1
		}
		return 0
	}
	selected := slices.DeleteFunc(slices.Clone(es), func(e Entry) bool { return !slices.Contains(subjects, e.Subject) })
	slices.SortFunc(selected, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Token, b.Token), rank(a)-rank(b), a.At.Compare(b.At))
	})
	return selected
}

// nameOf finds the name of a node that gossip had forgotten.
func (es Entries) nameOf(id string) string {
	if i := slices.IndexFunc(es, func(e Entry) bool { return e.To.ID == id }); i >= 0 {
		return es[i].To.Name
	}
	return ""
}
