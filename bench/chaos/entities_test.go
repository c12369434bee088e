//go:build integration

package main

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
)

// ledgers opens a kind in a pool of one partition. Only node 1 serves it.
func (v *virtualCluster) ledgers(i int) *workload.Ledgers {
	l, err := v.client(i).OpenLedgers(v.t.Context(), "aimed", 1)
	v.must(err)
	if i == 1 {
		v.tasks.Go(func() { l.Serve(v.t.Context()) }) // stops with the test
	}
	return l
}

func (v *virtualCluster) addTo(l *workload.Ledgers) {
	if _, ok := l.Call(v.t.Context(), "a", true); !ok {
		v.t.Error("the call to the entity was not retried in time")
	}
}

// lostEntityReply breaks a caller's connection after its call has committed.
func lostEntityReply(v *virtualCluster) {
	const delay = 20 * time.Millisecond
	v.ledgers(1)
	l := v.ledgers(2)
	v.addTo(l)
	v.c.Delay(1, 2, delay, 0)
	time.AfterFunc(delay*3/2, func() { v.c.Reject(1, 2); v.c.Heal() })
	v.addTo(l)
}

// deposedEntityHolder forces the release of a partition while its holder's write is on the way. The
// script is the next holder, and reads the entity before that write arrives.
func deposedEntityHolder(v *virtualCluster) {
	const partition, delay = "oarlock/pool/aimed/1/000000", 100 * time.Millisecond
	ctx, shard, l := v.t.Context(), v.c.Node(0).ShardAt(1), v.ledgers(1)
	v.addTo(l)
	time.Sleep(600 * time.Millisecond) // until the alarm has run
	ledger, _ := l.Call(ctx, "a", false)
	revision := func() node.Revision {
		record, err := shard.Get(ctx, "oarlock/entity/aimed/s/a")
		v.must(err)
		return record.Mod
	}
	before, added := revision(), make(chan struct{})
	v.c.Delay(1, 0, delay, 0)
	v.c.Delay(1, 2, delay, 0)
	v.tasks.Go(func() { v.addTo(l); close(added) }) // stops with the call
	v.must(shard.ForceRelease(ctx, partition, node.Token(ledger.Writer)))
	next, err := shard.Lock(ctx, partition, nil)
	v.must(err)
	if revision() != before {
		v.t.Fatal("the write has arrived before the next holder's read")
	}
	v.client(0).Record(history.Event{Kind: history.EntityRead, Name: "a of aimed", Token: uint64(next.Token()), Value: ledger.String()})
	time.Sleep(2 * delay)
	v.c.Heal()
	v.must(next.Unlock(ctx))
	<-added
}

// The check of entities accepts a correct history, and finds each kind of violation.
func TestEntitySums(t *testing.T) {
	type ledger = history.Ledger
	event := func(kind history.Kind, start int, l ledger) *history.Event {
		return call(kind, start, start+1, history.Event{Token: l.Writer, Value: l.String()})
	}
	first := event(history.EntityAdd, 1, ledger{Adds: 1, Armed: 1, Pending: 1, Writer: 2})
	for name, second := range map[string]*history.Event{
		"Correct":       event(history.EntityAdd, 3, ledger{Adds: 2, Armed: 1, Rung: 1, Writer: 2}),
		"LostAdd":       event(history.EntityAdd, 1, ledger{Adds: 1, Writer: 2}),
		"StaleRead":     event(history.EntityRead, 3, ledger{}),
		"SumTooLarge":   event(history.EntityAdd, 3, ledger{Adds: 3, Writer: 2}),
		"DoubledAdd":    event(history.EntityAdd, 3, ledger{Adds: 2, Doubled: 1, Writer: 2}),
		"LostAlarm":     event(history.EntityRead, 3, ledger{Adds: 1, Armed: 1, Writer: 2}),
		"DoubledAlarm":  event(history.EntityRead, 3, ledger{Adds: 1, Armed: 1, Rung: 2, Writer: 2}),
		"DeposedWriter": event(history.EntityAdd, 3, ledger{Adds: 2, Writer: 1}),
	} {
		if got := violations(history.Events{first, second})["entity sums"]; (len(got) == 0) != (name == "Correct") {
			t.Errorf("%s: got the violations %v", name, got)
		}
		badClock := call(history.BadClock, 0, 9, history.Event{})
		if got := violations(history.Events{first, second, badClock})["entity sums"]; (len(got) == 0) != (name == "Correct" || name == "StaleRead") {
			t.Errorf("%s under a wrong clock: got the violations %v", name, got)
		}
	}
}
