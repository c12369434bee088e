//go:build integration && unix

package process_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// workers is the processes that share sixteen shards, with all their output, including that of
// killed processes.
type workers struct {
	*crew

	// Guarded by mu:
	ready []bool
	lost  map[string]bool                        // UUIDs of nodes that do not come back
	whole bool                                   // no replica is to be moved, and none is on a lost node
	done  [workerShards + 1]map[node.Token]stint // by shard
	high  [workerShards + 1]node.Token           // the last token
	count int
}

// A stint is the work on a shard under one token: its first and last times and sums.
type stint struct {
	by          int
	begun, over time.Duration
	from, to    int64
}

func newWorkers(t *testing.T, n int) *workers {
	w := &workers{crew: newCrew(t, n, 2*time.Minute), ready: make([]bool, n), lost: map[string]bool{}}
	for i := range w.done {
		w.done[i] = map[node.Token]stint{}
	}
	return w
}

// start starts worker i, and does not wait until it is ready.
func (w *workers) start(i, life int) {
	w.t.Helper()
	w.mu.Lock()
	w.ready[i] = false
	w.mu.Unlock()
	w.crew.start(i, life, workerName, w.hear)
}

func (w *workers) hear(i int, line string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	what, rest, _ := strings.Cut(line, " ")
	switch what {
	case "open":
		w.openedLocked(i, rest)
	case "whole":
		w.whole = !slices.ContainsFunc(strings.Fields(rest), func(id string) bool { return w.lost[id] })
	case "ready":
		w.ready[i] = true
	case "did":
		var shard int
		var token uint64
		var at, sum int64
		if _, err := fmt.Sscan(rest, &shard, &token, &at, &sum); err != nil {
			w.t.Errorf("worker %d says %q: %v", i, line, err)
			return
		}
		w.didLocked(i, shard, node.Token(token), time.Duration(at), sum)
	default:
		w.t.Errorf("worker %d says %q", i, line)
	}
	w.tell()
}

// didLocked records one increment. Within a stint, times and sums only rise.
func (w *workers) didLocked(i, shard int, token node.Token, at time.Duration, sum int64) {
	w.count++
	s, ok := w.done[shard][token]
	if !ok {
		s = stint{by: i, begun: at, from: sum}
	}
	if s.by != i || ok && (at < s.over || sum <= s.to) {
		w.t.Errorf("shard %d, token %d: worker %d counted %d at %v, after %+v", shard, token, i, sum, at, s)
	}
	s.over, s.to = at, sum
	w.done[shard][token], w.high[shard] = s, max(w.high[shard], token)
}

// untilAllWorked waits until every shard has work that began after this call.
func (w *workers) untilAllWorked() {
	w.t.Helper()
	now := sinceBoot()
	w.until("work on every shard", func() bool {
		for shard, token := range w.high[1:] {
			if w.done[shard+1][token].over < now {
				return false
			}
		}
		return true
	})
}

// anyOwner returns the worker that last worked on a random shard.
func (w *workers) anyOwner() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	shard := 1 + rand.IntN(workerShards)
	return w.done[shard][w.high[shard]].by
}

// replace restarts worker i as a new node without its disk. No other node may be lost until its
// replicas are re-replicated.
func (w *workers) replace(i, life int) {
	w.t.Helper()
	w.until("replicas on nodes that live", func() bool { return len(w.lost) == 0 || w.whole })
	w.lives[i].signal(w.t, syscall.SIGKILL)
	_ = w.lives[i].end()
	w.mu.Lock()
	w.lost[w.ids[i]], w.whole = true, false
	w.mu.Unlock()
	w.dirs[i] = w.t.TempDir()
	w.start(i, life)
}

// check verifies for each shard that the stint of an older token ended before the next began, both
// in time and in the sums.
func (w *workers) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	stints := 0
	for shard, done := range w.done {
		var last stint
		var before node.Token
		for _, token := range slices.Sorted(maps.Keys(done)) {
			s := done[token]
			stints++
			if before != 0 && (s.begun <= last.over || s.from <= last.to) {
				w.t.Errorf("shard %d: token %d has %+v, and token %d before it %+v", shard, token, s, before, last)
			}
			last, before = s, token
		}
	}
	w.t.Logf("counted %d times, in %d stints on %d shards", w.count, stints, workerShards)
}

// Eight processes (four under the race detector) share sixteen shards while they are killed,
// stopped, rolled out and replaced. No two work on a shard at once, no work is lost or repeated,
// and all shards are worked on again after each fault.
func TestProcesses_Own(t *testing.T) {
	t.Parallel()
	w := newWorkers(t, harness.UnderRace(8, 4))
	for i := range w.lives {
		w.start(i, 0)
		if i == 2 { // of more than five at once none would found a cluster
			w.until("the founders to be ready", func() bool { return w.ready[0] && w.ready[1] && w.ready[2] })
		}
	}
	w.untilAllWorked()
	for round := range harness.Scale(harness.UnderRace(4, 2), 68) {
		i := rand.IntN(len(w.lives))
		if round < 4 { // Most workers have no replicas yet.
			i = w.anyOwner()
		}
		switch round % 4 {
		case 0:
			w.lives[i].signal(t, syscall.SIGKILL)
			_ = w.lives[i].end() // it says that it was killed
			w.start(i, round+1)
		case 1:
			w.lives[i].signal(t, syscall.SIGSTOP)
			<-time.After(rand.N(4 * time.Second))
			w.lives[i].signal(t, syscall.SIGCONT)
		case 2:
			if err := w.lives[i].end(); err != nil {
				t.Errorf("worker %d: %v", i, err)
			}
			w.start(i, round+1)
		case 3:
			w.replace(i, round+1)
		}
		w.until("a worker to be ready", func() bool { return w.ready[i] })
		w.untilAllWorked()
	}
	w.check()
}
