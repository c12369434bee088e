package check

import (
	"maps"
	"slices"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// watches checks that each stream delivers every change of its key once and in order, and nothing
// else. The changes of a key are those that any writer, reader or watcher has seen.
func watches(h history.Events, r *Result) {
	for _, events := range h.Of(history.Get, history.Put, history.Swap, history.Watch, history.Change).ByName() {
		written := map[string]bool{}
		for _, e := range events.Of(history.Put, history.Swap) {
			written[e.Value] = e.Outcome == history.OK || e.Outcome == history.Unknown
		}
		changes := map[uint64]*history.Event{} // by revision
		for _, e := range succeeded(events) {
			if e.Kind == history.Watch || e.Revision == 0 {
				continue
			}
			if other := changes[e.Revision]; other == nil {
				changes[e.Revision] = e
			} else if other.Value != e.Value {
				r.failf(e.Start, "%v contradicts %v", e, other)
			}
		}
		revisions := slices.Sorted(maps.Keys(changes))
		next := map[uint64]int{}    // by stream: the index of the revision that is due
		from := map[uint64]uint64{} // by stream: the revision at which it started
		for _, e := range events.Of(history.Watch, history.Change) {
			at, _ := slices.BinarySearch(revisions, e.Revision)
			if e.Kind == history.Watch {
				next[e.ID], from[e.ID] = at, e.Revision
				continue
			}
			r.Checked++
			switch due := next[e.Stream]; {
			case at < due:
				r.failf(e.Start, "%v is repeated or out of order", e)
			case at > due:
				r.failf(e.Start, "%v skips %v", e, changes[revisions[due]])
			case !written[e.Value]:
				r.failf(e.Start, "%v comes from no write that may have committed", e)
			case e.Previous >= from[e.Stream] && changes[e.Previous] == nil:
				r.failf(e.Start, "%v skips revision %d, which it replaced", e, e.Previous)
			case due > 0 && e.Previous < revisions[due-1]:
				r.failf(e.Start, "%v replaced revision %d instead of %d", e, e.Previous, revisions[due-1])
			}
			next[e.Stream] = max(next[e.Stream], at+1)
		}
	}
}
