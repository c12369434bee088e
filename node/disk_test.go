package node

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/raftlog"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/memnet"
)

// The nodes with nearly full disks are told without which a shard could have no majority, also while its replicas are being replaced: the former ones vote until the new ones have
// caught up.
func TestNeededLow(t *testing.T) {
	nodes := func(names string) (rs []*wire.Replica) {
		for _, name := range strings.Split(names, "") {
			rs = append(rs, &wire.Replica{Node: name})
		}
		return rs
	}
	for name, tt := range map[string]struct{ replicas, leaving, low, dead, want string }{
		"One":                      {"abc", "", "a", "", ""},
		"Two":                      {"abc", "", "ac", "", "ac"},
		"OneBesideADeadOne":        {"abc", "", "a", "b", "a"},
		"Alone":                    {"a", "", "a", "", "a"},
		"OneThatLeaves":            {"bcd", "a", "a", "", ""},
		"OneBesideOneThatLeaves":   {"bcd", "a", "ac", "", "ca"},
		"OneBesideADeadThatLeaves": {"bcd", "a", "c", "a", "c"},
		"TwoThatLeave":             {"bde", "ac", "ac", "", "ac"},
	} {
		t.Run(name, func(t *testing.T) {
			low := neededLow(&wire.ReplicaSet{Replicas: nodes(tt.replicas), Leaving: nodes(tt.leaving)}, func(node string) (membership.Member, bool) {
				m := membership.Member{Record: membership.Record{Low: strings.Contains(tt.low, node)}, State: membership.Alive}
				return m, !strings.Contains(tt.dead, node)
			})
			if got := strings.Join(low, ""); got != tt.want {
				t.Errorf("%+v: got %q", tt, got)
			}
		})
	}
}

// A process that was stopped for longer than StallTimeout while a write was under way does not take that for a disk that hangs, unless the write goes on hanging. A disk
// that hangs does so also after the process was stopped.
func TestStallWatch(t *testing.T) {
	const limit = 5 * time.Second
	type look struct {
		at, took int // in tenths of a second
		want     bool
	}
	for name, looks := range map[string][]look{
		"Stopped":         {{0, 0, false}, {5, 0, false}, {65, 60, false}, {70, 0, false}, {75, 5, false}},
		"StoppedAndHangs": {{0, 0, false}, {5, 0, false}, {65, 60, false}, {70, 65, false}, {90, 85, false}, {110, 105, false}, {120, 115, true}, {125, 0, false}},
		"Hangs":           {{0, 0, false}, {5, 5, false}, {25, 25, false}, {45, 45, false}, {55, 55, true}, {155, 155, true}, {160, 160, true}, {165, 0, false}},
	} {
		t.Run(name, func(t *testing.T) {
			began := time.Now()
			w := &stallWatch{limit: limit, last: began}
			for _, l := range looks {
				at, took := time.Duration(l.at)*time.Second/10, time.Duration(l.took)*time.Second/10
				if got := w.look(began.Add(at), took); got != l.want {
					t.Errorf("at %v, with a write under way for %v: got %v, want %v", at, took, got, l.want)
				}
			}
		})
	}
}

// What was cut off the log of a shard is given back, though nothing is written from then on.
//
// See https://github.com/lni/dragonboat/issues/146.
func TestLog_IdleShardFreesCompactedSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const large, small, size = 8, 40, 256 << 10 // too little for the store to merge its tables by itself
		e := newMachine(t, memnet.New(memnet.Options{})).env()
		e.SnapshotEntries, e.KeptEntries = small, 1
		n, err := Open(env.With(t.Context(), e), Config{Name: "idle", Dir: "/data", Bind: memAddr(0), Bootstrap: 1, Shards: 1, Logger: hclog.NewNullLogger()})
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, n)
		awaitReady(t, n)
		random := rand.NewChaCha8([32]byte{}) // what compresses would take no space if it stayed
		put := func(count, size int) {
			for range count {
				value := make([]byte, size)
				_, _ = random.Read(value)
				if _, err := n.ShardAt(1).Put(t.Context(), "k", value, nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		put(large, size)
		if err := n.disk.db.Flush(); err != nil {
			t.Fatal(err)
		}
		put(small, 1) // the log is cut
		time.Sleep(3 * cutEvery)
		if got, err := n.disk.db.EstimateDiskUsage([]byte{raftlog.KeyPrefix}, []byte{raftlog.KeyPrefix + 1}); err != nil || got >= size {
			t.Errorf("got %d bytes of log, %v, want less than %d", got, err, size)
		}
	})
}
