package shard

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard/expiry"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A membership covers its own change, although the log's commit index was behind it before the read.
func TestReplica_SetMembers_AheadOfCommitIndex(t *testing.T) {
	rep := &Replica{local: &Local{Shard: &topology.Shard{}}}
	rep.ID = 1
	rep.promises = expiry.NewPromises(env.NewVirtual(time.Now()))
	voters := func(priorChange uint64) []*wire.VoterState {
		return rep.promises.Renew(nil, &wire.ReplicaLog{PriorChange: priorChange}).GetVoters()
	}
	rep.setMembers(owner.Members{Change: 12, Voters: map[uint64]string{1: "a"}}, 11)
	if got := voters(12); len(got) != 1 || got[0].GetCommitted() != 12 {
		t.Errorf("with one later change: got %v, want a voter at index 12", got)
	}
	if got := voters(13); got != nil {
		t.Errorf("with two later changes: got %v, want no voter", got)
	}
	rep.setMembers(owner.Members{Change: 13, Voters: map[uint64]string{2: "b"}}, 12)
	if got := voters(12); got != nil {
		t.Errorf("in a membership without its vote: got %v, want no voter", got)
	}
}
