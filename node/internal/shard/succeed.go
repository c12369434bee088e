package shard

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/raft/raftnet"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Succeed serves the release notices of an owner that hands shards to this node. The replicas that accept
// campaign in the background.
func (s *Set) Succeed(notices []*wire.ReleaseNotice) *wire.SucceedReply {
	reply := &wire.SucceedReply{}
	var accepted []*wire.ReleaseNotice
	for _, n := range notices {
		rep := s.replicaOf(uint64(n.GetShard()))
		if rep.mayOwn(n.GetReplica()) && !rep.applyHangs() && rep.Machine().LastClaim().Token == fsm.Token(n.GetToken()) {
			rep.endedToken.Store(n.GetToken())
			accepted = append(accepted, n)
			reply.Accepted = append(reply.Accepted, n.GetShard())
		}
	}
	s.rt.Tasks.Go(func() { s.campaignFor(accepted) }) // Stops within half an election timeout.
	return reply
}

// campaignFor makes each replica campaign once it has the owner's whole log. The request is repeated,
// because dragonboat ignores it while an entry is committed but not applied. A late or duplicate
// notice starts no election, because the term or the log has moved on.
func (s *Set) campaignFor(notices []*wire.ReleaseNotice) {
	election := s.rt.Timing().Election
	ctx, cancel := context.WithTimeout(s.rt.Ctx, election/2)
	defer cancel()
	for pause := time.Millisecond; ; pause = syncx.Backoff(pause, 0, election/20) {
		var ready []raftnet.Succession
		pending := false
		for _, n := range notices {
			shard := uint64(n.GetShard())
			at := s.raft.Position(shard, n.GetReplica())
			if at.Term != n.GetTerm() || at.Leader == 0 {
				continue
			}
			pending = true
			if at.Last == n.GetLastIndex() {
				ready = append(ready, raftnet.Succession{Shard: shard, From: at.Leader, To: n.GetReplica(), Term: at.Term})
			}
		}
		if len(ready) > 0 {
			s.raft.Succeed(ready)
		}
		if !pending || !syncx.Sleep(ctx, pause) {
			return
		}
	}
}

// claimToReplace returns the last applied claim. It counts as released if its owner gave notice.
func (rep *Replica) claimToReplace() fsm.Claim {
	return owner.AfterNotice(rep.Machine().Claim(), fsm.Token(rep.endedToken.Load()))
}
