package pace

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/timing"
	"github.com/oarlock/oarlock/node/internal/env"
)

// Goroutines that compute show in the run queue, and the delay names them as its cause.
func TestMonitor_TimeRunQueue(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	m := New(&base.Runtime{Clock: env.NewVirtual(time.Now())}, nil, nil, nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { m.TimeRunQueue(ctx) })
	for range 16 {
		running.Go(func() {
			for ctx.Err() == nil {
			}
		})
	}
	for own := (timing.Delay{}); !own.Busy(); runtime.Gosched() {
		if ctx.Err() != nil {
			t.Fatalf("got %+v and a run queue of %v, want a busy process", own, m.RunQueue())
		}
		m.mu.Lock()
		own = m.ownDelay(time.Now())
		m.mu.Unlock()
	}
}

// Only a delay that a quorum cannot avoid counts, or one that most workers share with this node.
func TestEvidence_SharedDelays(t *testing.T) {
	now, slow, calm := time.Now(), timing.Delay{Length: time.Second, Cause: timing.Disk}, timing.Delay{}
	links := map[string]*pingedLink{
		"calm": {up: true}, "slow": {up: true, gossiped: slow}, "restarting": {alive: now}, "dead": {},
		"slow client": {up: true, client: true, reported: slow, answered: now}, "silent client": {up: true, client: true},
	}
	for _, c := range []struct {
		own             timing.Delay
		peers           []string
		quorum, workers timing.Delay
	}{
		{slow, nil, slow, slow},
		{slow, []string{"calm", "calm"}, calm, calm},
		{slow, []string{"slow", "calm"}, slow, slow},
		{calm, []string{"slow", "slow"}, slow, calm},
		{slow, []string{"calm", "restarting"}, calm, calm},
		{slow, []string{"calm", "dead"}, slow, calm},
		{slow, []string{"dead", "dead"}, calm, calm},
		{slow, []string{"slow", "calm", "calm", "calm"}, calm, calm},
		{slow, []string{"slow client", "silent client"}, slow, slow},
		{slow, []string{"silent client", "silent client"}, calm, calm},
	} {
		e, groups := evidence{self: "self", links: links}, [][]string{append(c.peers, "self")}
		if quorum, workers := e.quorumDelay(groups, c.own, now), e.workersDelay(groups, c.own, now); quorum != c.quorum || workers != c.workers {
			t.Errorf("%+v: got %v for the quorum and %v for the workers", c, quorum, workers)
		}
	}
}
