package check

import (
	"strings"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// stormAllowance is the number of elections that a shard may have during a reject fault, in
// addition to one a second. Election timeouts alone, which a slow machine can cause, stay below it.
const stormAllowance = 3

// A Rejection is what happened while the connections of a live node were refused.
type Rejection struct {
	Fault        *history.Event
	Elections    int // the Raft terms that began, in all shards
	WorstShard   int // the most that began in one shard
	OwnerChanges int // the ownerships that began, in all shards but the system shard
}

// Rejections describes each fault whose name begins with "reject".
func Rejections(h history.Events) (all []Rejection) {
	terms, holds := h.Of(history.Term), h.Of(history.Hold)
	for _, f := range h.Of(history.Fault) {
		if !strings.HasPrefix(f.Name, "reject") {
			continue
		}
		r := Rejection{Fault: f}
		before := highestTerms(terms, f.Start)
		for shard, term := range highestTerms(terms, f.End) {
			elections := int(term - before[shard])
			r.Elections, r.WorstShard = r.Elections+elections, max(r.WorstShard, elections)
		}
		for _, e := range holds {
			if f.Start < e.Start && e.Start <= f.End && e.Name == history.ShardName(e.Shard) {
				r.OwnerChanges++
			}
		}
		all = append(all, r)
	}
	return all
}

// highestTerms returns each shard's highest term at the given time.
func highestTerms(terms history.Events, at time.Duration) map[int]uint64 {
	highest := map[int]uint64{}
	for _, e := range terms {
		if e.Start <= at {
			highest[e.Shard] = max(highest[e.Shard], e.Token)
		}
	}
	return highest
}

// storms checks that refused connections do not cause one election after another.
func storms(h history.Events, r *Result) {
	for _, x := range Rejections(h) {
		r.Checked++
		if f := x.Fault; x.WorstShard > stormAllowance+int((f.End-f.Start)/time.Second) {
			r.failf(f.Start, "one shard had %d elections during %v", x.WorstShard, f)
		}
	}
}
