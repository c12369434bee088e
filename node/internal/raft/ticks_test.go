package raft

import (
	"errors"
	"go/types"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/logbridge"
)

// The linker does not check the signatures of the functions in ticks.go, and the host must do all
// that dragonboat's own tick does.
func TestDragonboat_Ticks(t *testing.T) {
	host := source(t, "nodehost.go")
	for _, x := range [][2]string{
		{types.ExprString(function(t, host, "getShard").Type), "func(shardID uint64) (*node, bool)"},
		{types.ExprString(function(t, host, "sendTickMessage").Type), "func(shards []*node, tick uint64)"},
		{types.ExprString(function(t, source(t, "node.go"), "StepReady").Type), "func()"},
		{strings.Join(names(function(t, host, "tickWorkerMain"))[:6], " "), "getShardSetIndex forEachShard sendTickMessage setAllStepReady engine Duration"},
	} {
		if x[0] != x[1] {
			t.Errorf("got %q, want %q", x[0], x[1])
		}
	}
}

// Every change of the term is published, also by a voter that knows no leader yet. The model's mutant
// VoteSentBeforePublished shows what depends on this.
func TestDragonboat_PublishesEveryTerm(t *testing.T) {
	f := source(t, "internal/raft/raft.go")
	for _, name := range []string{"toFollowerState", "becomeCandidate"} {
		steps := names(function(t, f, name))
		if reset := slices.Index(steps, "reset"); reset < 0 || slices.Index(steps, "setLeaderID") < reset {
			t.Errorf("%s does %v, want it to set the term and then the leader", name, steps)
		}
	}
}

// A sleeping group sends no heartbeats and elects nobody. Its requests still time out, and its sleep
// ends by itself.
func TestHost_Sleep(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	synctest.Test(t, func(t *testing.T) {
		f := startFive(t)
		leader := f.leader()
		time.Sleep(time.Second)
		host, hears, follower := f.hosts[leader], f.hears[leader], leader%5+1
		before := host.View(1)
		for _, h := range f.hosts {
			h.Sleep(1, 20*time.Second)
		}
		time.Sleep(time.Second)
		hears.hear(follower) // That is less than a quorum.
		time.Sleep(10 * time.Second)
		if got := host.View(1); got != before || hears.count(follower) > 0 {
			t.Errorf("got %+v and %d heartbeats, want %+v and none", got, hears.count(follower), before)
		}
		began := time.Now()
		if err := <-f.reading(leader); !errors.Is(err, ErrOutcomeUnknown) || time.Since(began) > time.Second {
			t.Errorf("read: got %v after %v, want a timeout within a second", err, time.Since(began))
		}
		time.Sleep(15 * time.Second)
		if host.View(1) == before {
			t.Error("the leader has kept its term without a quorum after the sleep")
		}
	})
}
