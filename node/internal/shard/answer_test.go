package shard

import (
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// hungMachine returns a state machine that stays locked by an Apply until the test ends.
func hungMachine(t *testing.T) *fsm.Machine {
	t.Helper()
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	applying := make(chan struct{})
	m, err := fsm.Open(db, 0, 1, fsm.Options{Wanted: func(uint64) bool {
		close(applying)
		<-t.Context().Done()
		return false
	}})
	if err != nil {
		t.Fatal(err)
	}
	var apply sync.WaitGroup
	apply.Go(func() { _, _ = m.Apply([]fsm.Entry{{Index: 1}}) }) // Stops when the test ends.
	t.Cleanup(apply.Wait)
	<-applying
	return m
}

// An owner identifies itself while an Apply waits for the disk.
func TestOwnership_Query_IdentifyDuringApply(t *testing.T) {
	rt := base.NewRuntime(base.Config{}, &env.Env{Clock: env.NewVirtual(time.Now())}, hclog.NewNullLogger(), nil)
	s := &shared{rt: rt, store: disk.New(rt, nil), shards: 1, workers: noCallbacks{}, duties: func(*Ownership) []Duty { return nil }}
	cluster := topology.New(rt, nil, nil, nil, &wire.Plan{Sets: []*wire.ReplicaSet{{}}})
	rep := newReplica(&Local{shared: s, Shard: cluster.Shard(0)}, 1)
	rep.machine.Store(hungMachine(t))
	o := newOwnership(rep, 0, 0, time.Hour)
	o.lease.Start(rt.Clock.Now() + time.Hour)
	rep.ownership.Store(o)
	rep.Members.Store(&owner.Members{})
	q := &wire.OwnerRequest{Ask: &wire.OwnerRequest_Identify{Identify: &wire.Identify{}}}
	served := make(chan bool, 1)
	go func() { served <- o.Query(t.Context(), q, &wire.OwnerReply{}) }() // Stops when the test ends, at the latest.
	select {
	case ok := <-served:
		if !ok {
			t.Error("got a refusal, want the owner's identity")
		}
	case <-time.After(20 * time.Second):
		t.Error("got no answer during the Apply")
	}
}

// noCallbacks answers the only question that an owner's identity has for the calls of Own.
type noCallbacks struct{ Workers }

func (noCallbacks) Unattended(*Ownership) bool { return false }
func (noCallbacks) OwnCalls() *wire.OwnCalls   { return nil }
