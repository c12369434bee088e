package raft

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/logbridge"
)

// A view that is taken while a change of members is in the log, but is not applied yet, does not hide
// that change later.
func TestHost_View_DuringChange(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	synctest.Test(t, func(t *testing.T) {
		f := startFive(t)
		leader := f.leader()
		time.Sleep(time.Second)
		host, change := f.hosts[leader], f.change(leader)
		rs, err := host.nh.RequestDeleteReplica(1, leader%5+1, change, host.timeout(2*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		defer rs.Release()
		for host.LastChange(1, leader) == change {
			time.Sleep(100 * time.Microsecond) // far less than the round trip that commits the change
		}
		if got := host.View(1).Change; got != change {
			t.Fatalf("before the commit: got the change %d, want %d", got, change)
		}
		if res := <-rs.ResultC(); !res.Completed() {
			t.Fatalf("remove a voter: %v", res)
		}
		if got, want := host.View(1).Change, f.change(leader); got != want {
			t.Errorf("the view is stale: got the change %d, want %d", got, want)
		}
	})
}

// Once the members have settled, a view of a large group allocates nothing, so its cost does not depend
// on the number of shards. That also holds if the log's last change was rejected.
func TestHost_View_CopiesNothing(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	synctest.Test(t, func(t *testing.T) {
		f := startFive(t)
		leader := f.leader()
		time.Sleep(time.Second)
		host, change := f.hosts[leader], f.change(leader)
		wantNoCopy := func(when string) {
			t.Helper()
			if got := testing.AllocsPerRun(100, func() { host.View(1) }); got != 0 || host.View(1).Change != change {
				t.Errorf("%s: got %v allocations and the view %+v, want none and the change %d", when, got, host.View(1), change)
			}
		}
		wantNoCopy("without a write")

		rs, err := host.nh.RequestDeleteReplica(1, leader%5+1, change-1, host.timeout(2*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		defer rs.Release()
		if res := <-rs.ResultC(); !res.Rejected() {
			t.Fatalf("remove a voter from outdated members: got %v, want a rejection", res)
		}
		ctx, cancel := host.withTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := host.nh.SyncPropose(ctx, host.nh.GetNoOPSession(1), []byte("write")); err != nil {
			t.Fatal(err)
		}
		wantNoCopy("after a rejected change and a write")
	})
}
