package recovery

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// FetchNotes asks the members for the notes on each recovery that this node has missed, until ctx ends.
// The notes are not in the system shard, because they are needed most while that shard is stopped.
func (s *Service) FetchNotes(ctx context.Context) {
	for ctx.Err() == nil {
		changed := s.Cluster.Changed.Next()
		// No member may ever have the notes, so the pauses grow.
		pause := noticeInterval
		for !s.completeNotes(ctx) && syncx.Sleep(ctx, pause) {
			pause = syncx.Backoff(pause, 0, time.Hour)
		}
		syncx.SleepOrWake(ctx, changed, syncx.Never)
	}
}

// completeNotes asks one member after another, and reports whether this node then has all notes.
func (s *Service) completeNotes(ctx context.Context) bool {
	if s.hasAllNotes() {
		return true
	}
	s.learnNotes(s.lastAddresses(s.Dir.State().Recovery.Expelled))
	members := s.members(false)
	for _, i := range rand.Perm(len(members)) {
		s.survey(ctx, members[i:i+1], reportRequest{})
		if s.hasAllNotes() {
			return true
		}
	}
	return false
}

func (s *Service) hasAllNotes() bool {
	notes := s.Dir.State().RecoveryNotes
	for id, t := range s.Cluster.Shards {
		if notes.Origins[id].Epoch < t.Epoch() {
			return false
		}
	}
	nodes, _ := s.expelled()
	return !slices.ContainsFunc(nodes, func(id string) bool { return len(notes.Addresses[id]) == 0 })
}

// lastAddresses returns the addresses that this node knows of the given nodes. Gossip and the address
// book forget absent nodes, and a new member has never met them.
func (s *Service) lastAddresses(nodes []string) datadir.RecoveryNotes {
	notes := datadir.RecoveryNotes{Addresses: map[string][]string{}}
	for _, id := range nodes {
		if addr := s.Peers.LastAddr(id); addr != "" {
			notes.Addresses[id] = []string{addr}
		}
	}
	return notes
}

// learnNotes stores what is new in the notes. Without anything new, it does not wait for the disk.
func (s *Service) learnNotes(notes datadir.RecoveryNotes) {
	if _, isNew := s.Dir.State().RecoveryNotes.Merge(notes); !isNew {
		return
	}
	err := s.Dir.Update(func(st *datadir.State) (changed bool) {
		st.RecoveryNotes, changed = st.RecoveryNotes.Merge(notes)
		return changed
	})
	if err != nil {
		s.Runtime.Log.Warn("cannot store the notes on a recovery", "err", err)
	}
}
