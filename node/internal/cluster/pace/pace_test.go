//go:build integration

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

// Two disks that are slow for 20 s in every two minutes keep the timeouts raised only if they are slow together.
func TestEvidence_RepeatedEpisodes(t *testing.T) {
	for offset, wantRaised := range map[int]bool{0: true, 60: false} {
		nodes, began := make([]evidence, 2), time.Now()
		var quorum timing.Damper
		for second := 0; second < 900; second += 2 {
			now := began.Add(time.Duration(second) * time.Second)
			shared := quorum.Follow(now, timing.Unavoidable([]timing.Delay{{}, nodes[0].ownDelay(now), nodes[1].ownDelay(now)}, 2)).Length
			for i := range nodes {
				nodes[i].forgetAbove(now, shared)
				if (second+i*offset)%120 < 20 {
					nodes[i].disk.Add(now, 2*time.Second, 2*time.Second)
				}
			}
			if raised := shared > 0; second > 300 && raised != wantRaised {
				t.Fatalf("%d s apart: got a delay of %v after %d s", offset, shared, second)
			}
		}
	}
}
