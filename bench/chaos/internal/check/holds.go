package check

import "github.com/oarlock/oarlock/bench/chaos/internal/history"

// overlap checks that no two holds of one shard, lock or job were trusted at the same time.
func overlap(h history.Events, r *Result) {
	badClocks := h.Of(history.BadClock)
	for _, holds := range h.Of(history.Hold).ByName() {
		r.Checked += len(holds)
		holds = sortedBy(holds, start)
		for i, a := range holds {
			if a.Previous != 0 && !during(badClocks, a.Start, a.Start) {
				r.failf(a.Start, "%v began while token %d was trusted", a, a.Previous)
			}
			for _, b := range holds[i+1:] {
				if b.Start >= a.End {
					break
				}
				if b.End > a.Start && !during(badClocks, b.Start, b.Start) {
					r.failf(b.Start, "%v overlaps %v", b, a)
				}
			}
		}
	}
}

// earlyGrants checks that no hold begins while its name is reserved for an earlier hold. A holder
// gives up 5% before its lease ends, so overlap misses a wait that is only a little too short.
func earlyGrants(h history.Events, r *Result) {
	holds, badClocks := h.Of(history.Hold), h.Of(history.BadClock)
	for _, reserved := range h.Of(history.Reserved) {
		for _, e := range holds {
			if e.Name != reserved.Name || e.Token <= reserved.Token {
				continue
			}
			r.Checked++
			if e.Start < reserved.End && !during(badClocks, reserved.Start, reserved.End) {
				r.failf(e.Start, "%v began %v before the end of %v", e, reserved.End-e.Start, reserved)
			}
		}
	}
}

// tokens checks that fencing tokens rise, in three ways.
func tokens(h history.Events, r *Result) {
	holdTokens(h, r)
	grantTokens(h, r)
	guardTokens(h, r)
}

// holdTokens checks that each hold has a larger token than the previous hold of the same name.
func holdTokens(h history.Events, r *Result) {
	badClocks := h.Of(history.BadClock)
	for _, holds := range h.Of(history.Hold).ByName() {
		r.Checked += len(holds)
		holds = sortedBy(holds, start)
		for i, e := range holds[1:] {
			before := holds[i]
			if e.Token == before.Token || e.Token < before.Token && before.Start < e.Start && !during(badClocks, e.Start, e.Start) {
				r.failf(e.Start, "%v follows %v", e, before)
			}
		}
	}
}

// grantTokens checks that a lock or a run gets a larger token than every grant in its shard, of any
// kind, that was known before the call began.
func grantTokens(h history.Events, r *Result) {
	known := sortedBy(h.Of(history.Hold), start)
	highest := map[int]*history.Event{} // by shard
	for _, e := range sortedBy(h.Of(history.Acquire, history.Job), start) {
		for ; len(known) > 0 && known[0].Start < e.Start; known = known[1:] {
			if k, old := known[0], highest[known[0].Shard]; old == nil || k.Token > old.Token {
				highest[k.Shard] = k
			}
		}
		if e.Token == 0 {
			continue
		}
		r.Checked++
		if before := highest[e.Shard]; before != nil && e.Token <= before.Token {
			r.failf(e.Start, "%v follows %v", e, before)
		}
	}
}

// guardTokens checks that no guarded write was applied after one with a larger token. This must
// hold even if a clock is wrong.
func guardTokens(h history.Events, r *Result) {
	for _, writes := range succeeded(h.Of(history.Guarded)).ByName() {
		r.Checked += len(writes)
		writes = sortedBy(writes, revision)
		for i, e := range writes[1:] {
			if e.Token < writes[i].Token {
				r.failf(e.Start, "%v was applied after %v", e, writes[i])
			}
		}
	}
}

// lateWrites checks that no write was sent with the context of a hold that was known to be lost.
func lateWrites(h history.Events, r *Result) {
	for _, e := range h.Of(history.Late) {
		r.Checked++
		if e.Outcome != history.Failed {
			r.failf(e.Start, "%v was sent although its hold was lost", e)
		}
	}
}
