package disk

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/raft/raftnet"
)

// Concurrent snapshots that do not all fit are accepted one after another, and the disk never
// fills.
func TestIncomingSnapshots_AtOnce(t *testing.T) {
	const shards, size, kept = 4, 10, 4 // snapshots, their chunks, and what stays free
	var s incomingSnapshots
	var came, written [shards]int // of each snapshot
	free, left := 60, shards
	restored := func(a raftnet.SnapshotProgress) bool { return written[a.Shard] == size }
	for now := time.Duration(0); left > 0 && now < 5*time.Minute; now += time.Second {
		for i := range came {
			switch {
			case written[i] == size: // it is restored
			case came[i] == size:
				written[i]++
				free--
				if written[i] == size {
					free += size // the snapshot is deleted, the state stays
					left--
				}
			default:
				a := raftnet.SnapshotProgress{Shard: uint64(i), Replica: 1, Applied: 1, Bytes: uint64(came[i] + 1), Whole: came[i]+1 == size}
				if s.fits(a, uint64(max(free-kept, 0)), now, restored) {
					came[i]++
					free--
				} else { // what has come is deleted, and it begins again
					free += came[i]
					came[i] = 0
				}
			}
			if free < 0 {
				t.Fatalf("after %v the disk is full: %v have come, %v are restored", now, came, written)
			}
		}
	}
	if left > 0 {
		t.Errorf("%d snapshots did not get through: %v have come, %v are restored", left, came, written)
	}
}

// A partly received and rejected snapshot is not restarted until there is space for the received
// part and its state, or until a timeout passes.
func TestIncomingSnapshots_AfterRefusal(t *testing.T) {
	var s incomingSnapshots
	came := func(bytes, free uint64, now time.Duration) bool {
		return s.fits(raftnet.SnapshotProgress{Shard: 1, Replica: 1, Applied: 1, Bytes: bytes}, free, now, func(raftnet.SnapshotProgress) bool { return false })
	}
	for bytes := uint64(1); bytes <= 11; bytes++ {
		if got, want := came(bytes, 21-bytes, time.Second), bytes <= 10; got != want {
			t.Errorf("part %d: got %v, want %v", bytes, got, want)
		}
	}
	for _, tt := range []struct {
		free uint64
		now  time.Duration
		want bool
	}{{20, time.Minute, false}, {21, time.Minute, true}, {20, incomingSnapshotTimeout, false}, {20, incomingSnapshotTimeout + time.Second, true}} {
		if got := came(1, tt.free, tt.now); got != tt.want {
			t.Errorf("the next one after %v with %d bytes free: got %v, want %v", tt.now, tt.free, got, tt.want)
		}
	}
}
