package shard

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
)

// A nearly full disk refuses only the operations that may add the application's data, in either
// branch.
func TestGrowsRecords(t *testing.T) {
	for text, want := range map[string]bool{
		`put{key:"k"}`:              true,
		`put{key:"oarlock/k"}`:      false,
		`compare_and_swap{key:"k"}`: true,
		`add{key:"k"}`:              true,
		`delete{key:"k"}`:           false,
		`lock{name:"k"}`:            false,

		`txn{then{add{key:"k"}}}`:    true,
		`txn{then{delete{key:"k"}}}`: false,

		`txn{then{put{key:"oarlock/k"}} else{put{key:"k"}}}`: true,
	} {
		op := new(fsmpb.Op)
		if err := prototext.Unmarshal([]byte(text), op); err != nil {
			t.Fatal(err)
		}
		if got := growsRecords(op); got != want {
			t.Errorf("%v: got %v, want %v", op, got, want)
		}
	}
}

// Only large entries of a shard whose replicas keep up take a part of the node's budget.
func TestReplica_BandwidthFor(t *testing.T) {
	for _, c := range []struct {
		size     int
		timedOut bool
		want     int64
	}{
		{commit.LargeBytes - 1, false, 0},
		{commit.LargeBytes, false, commit.LargeBytes},
		{maxLargeBytesInFlight + 1, false, fullEntryBytes},
		{commit.LargeBytes, true, 0},
	} {
		var rep Replica
		rep.lastTimedOut.Store(c.timedOut)
		if got := rep.bandwidthFor(c.size, commit.LargeBytes); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
