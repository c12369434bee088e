package check

import "github.com/oarlock/oarlock/bench/chaos/internal/history"

// deliveries checks that an HTTP request or a call is handled at most once, that a refused
// request is not handled, and that an answer comes from the request's handler.
func deliveries(h history.Events, r *Result) {
	handled := map[uint64]history.Events{}
	for _, e := range h.Of(history.Handled) {
		handled[e.Stream] = append(handled[e.Stream], e)
	}
	for _, e := range h.Of(history.Request, history.Call) {
		r.Checked++
		switch runs := handled[e.ID]; {
		case len(runs) > 1:
			r.failf(runs[1].Start, "%v was handled twice, on nodes %d and %d", e, runs[0].Node, runs[1].Node)
		case e.Outcome == history.Failed && len(runs) > 0:
			r.failf(e.End, "%v was refused, but node %d handled it", e, runs[0].Node)
		case e.Outcome == history.OK && (len(runs) == 0 || runs[0].Value != e.Value):
			r.failf(e.End, "%v was answered by a server that did not handle it", e)
		}
	}
}

// increments checks that the holders of a counter follow one another, under rising tokens, and that
// each starts from the number that the previous holder saved. The writes are guarded, so this must
// hold even if a clock is wrong.
func increments(h history.Events, r *Result) {
	for _, all := range h.Of(history.Increment).ByName() {
		r.Checked += len(all)
		possible := map[uint64]bool{} // the numbers of writes with an unknown outcome
		for _, e := range all {
			if e.Outcome == history.Unknown {
				possible[e.Previous+1] = true
			}
		}
		before, saved := &history.Event{}, uint64(0)
		for _, e := range sortedBy(succeeded(all), revision) {
			for saved < e.Previous && possible[saved+1] {
				saved++
			}
			switch {
			case e.Start < before.End:
				r.failf(e.Start, "%v overlaps %v", e, before)
			case e.Token < before.Token || e.Token == before.Token && e.Node != before.Node:
				r.failf(e.Start, "%v follows %v", e, before)
			case e.Previous != saved:
				r.failf(e.Start, "%v read %d, but %d was saved", e, e.Previous, saved)
			}
			before, saved = e, e.Previous+1
		}
	}
}

// listings checks that a list names only instances that their nodes had registered.
func listings(h history.Events, r *Result) {
	type instance struct{ addr, node string }
	registered := map[instance]bool{}
	for _, e := range sortedBy(h.Of(history.Registered, history.Listed), start) {
		if e.Kind == history.Registered {
			registered[instance{e.Value, e.Note}] = true
			continue
		}
		r.Checked++
		if !registered[instance{e.Value, e.Note}] {
			r.failf(e.Start, "node %d lists %s, which node %s has not registered", e.Node, e.Value, e.Note)
		}
	}
}
