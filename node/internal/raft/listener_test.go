package raft

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
)

// dragonboat announces a new leader before it publishes the leader. A caller that checks only when
// notified must still see the leader promptly.
func TestListener_TellsWhatIsPublishedLate(t *testing.T) {
	for _, late := range []time.Duration{0, 500 * time.Microsecond, 5 * time.Millisecond, 50 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			var published atomic.Bool
			seen := make(chan time.Duration, 10)
			began := time.Now()
			l := listener{leader: func(shard uint64) {
				if shard == 7 && published.Load() {
					seen <- time.Since(began)
				}
			}}
			l.LeaderUpdated(raftio.LeaderInfo{ShardID: 7, ReplicaID: 1, LeaderID: 1, Term: 2})
			time.Sleep(late)
			published.Store(true)
			select {
			case after := <-seen:
				if after > 10*late+time.Millisecond {
					t.Errorf("published after %v, seen after %v", late, after)
				}
			case <-time.After(time.Second):
				t.Errorf("published after %v: never seen", late)
			}
		})
	}
}
