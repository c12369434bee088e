package check

import (
	"math"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// segmentSize is the number of operations after which a key's history is cut at the next idle
// instant. The memory of one check grows with the square of its length.
const segmentSize = 500

// A register is the state of a key. The zero value means that the key does not exist.
type register struct {
	revision uint64
	value    string
}

// linearizability checks the reads and writes of each key with porcupine.
func linearizability(h history.Events, r *Result) {
	badClocks := h.Of(history.BadClock)
	for _, events := range h.Of(history.Get, history.Put, history.Swap, history.Change).ByName() {
		ops := operations(events, badClocks)
		r.Checked += len(ops)
		var state register
		for len(ops) > 0 {
			segment := ops[:segmentLength(ops)]
			ops = ops[len(segment):]
			if e := misfit(state, segment); e != nil {
				r.failf(e.Start, "%v fits no order of the calls around it", e)
			}
			for _, op := range segment { // Revisions rise, so the last write is the same in every order.
				if e := op.Input.(*history.Event); e.Kind != history.Get && e.Revision > state.revision {
					state = register{e.Revision, e.Value}
				}
			}
		}
	}
}

// operations returns the calls on one key that constrain its order, sorted by their start.
//
// A write with an unknown outcome would stay open forever and double the search. Values are unique,
// so reads and watches show whether it committed:
//
//   - If its value was seen, it committed at that revision, and before any call returned that
//     revision or a later one.
//   - Otherwise it is left out. Only a conflict of a swap could depend on it, so such conflicts are
//     left out too, unless a watch saw the write that caused them.
func operations(events, badClocks history.Events) (ops []porcupine.Operation) {
	seen, overwritten := map[string]uint64{}, map[uint64]bool{}
	for _, e := range succeeded(events.Of(history.Get, history.Change)) {
		seen[e.Value] = e.Revision
		if e.Kind == history.Change {
			overwritten[e.Previous] = true
		}
	}
	calls := events.Of(history.Get, history.Put, history.Swap)
	firstReturn := firstReturns(succeeded(calls))
	hidden := time.Duration(math.MaxInt64) // the start of the first write that is left out
	for _, e := range calls {
		if e.Kind != history.Get && e.Outcome == history.Unknown && seen[e.Value] == 0 {
			hidden = min(hidden, e.Start)
		}
	}
	for _, e := range sortedBy(calls, start) {
		returned := e.End
		switch {
		case e.Outcome == history.Failed:
			continue
		case e.Kind == history.Get && (e.Outcome != history.OK || during(badClocks, e.Start, e.End)):
			continue // An owner with a wrong clock may serve stale reads.
		case e.Outcome == history.Conflict && hidden <= e.End && !overwritten[e.Previous]:
			continue
		case e.Outcome == history.Unknown:
			if seen[e.Value] == 0 {
				continue
			}
			committed := *e
			committed.Revision = seen[e.Value]
			e, returned = &committed, max(e.Start, firstReturn(committed.Revision))
		}
		ops = append(ops, porcupine.Operation{Input: e, Call: int64(e.Start), Return: int64(returned)})
	}
	return ops
}

// firstReturns returns a function that tells when a call first returned a revision or a later one.
func firstReturns(calls history.Events) func(revision uint64) time.Duration {
	calls = sortedBy(calls, revision)
	first := make([]time.Duration, len(calls)+1)
	first[len(calls)] = math.MaxInt64
	for i := len(calls) - 1; i >= 0; i-- {
		first[i] = min(calls[i].End, first[i+1])
	}
	return func(revision uint64) time.Duration {
		return first[sort.Search(len(calls), func(i int) bool { return calls[i].Revision >= revision })]
	}
}

// segmentLength returns the number of operations that can be checked apart from the later ones.
func segmentLength(ops []porcupine.Operation) int {
	var returned int64
	for i, op := range ops {
		if i >= segmentSize && op.Call > returned {
			return i
		}
		returned = max(returned, op.Return)
	}
	return len(ops)
}

// misfit returns nil if the operations are linearizable from the initial state. Otherwise it
// returns the call at which the longest valid order ends.
func misfit(initial register, ops []porcupine.Operation) *history.Event {
	model := porcupine.Model{
		Init: func() any { return initial },
		Step: func(state, input, _ any) (bool, any) { return step(state.(register), input.(*history.Event)) },
	}
	if porcupine.CheckOperations(model, ops) {
		return nil
	}
	_, info := porcupine.CheckOperationsVerbose(model, ops, 0)
	var longest []int
	for _, order := range info.PartialLinearizations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	ordered := map[int]bool{}
	for _, i := range longest {
		ordered[i] = true
	}
	first := -1
	for i, op := range ops {
		if !ordered[i] && (first < 0 || op.Return < ops[first].Return) {
			first = i
		}
	}
	return ops[first].Input.(*history.Event)
}

// step reports whether the call can have had its result in the state, and returns the next state.
func step(state register, e *history.Event) (bool, register) {
	own := register{e.Revision, e.Value}
	switch {
	case e.Kind == history.Get:
		return own == state, state
	case e.Outcome == history.Conflict:
		return e.Previous != state.revision, state
	case e.Kind == history.Swap && e.Previous != state.revision:
		return false, state
	}
	return e.Revision > state.revision, own
}
