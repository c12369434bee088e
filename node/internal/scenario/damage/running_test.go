//go:build integration

package damage_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// noScrubs keeps damage hidden until a read meets it.
func noScrubs(c *node.Config) { c.NoDailyVerify = true }

// wantProblem waits until Health on node i has a problem with the text.
func (s *site) wantProblem(i int, text string) {
	s.t.Helper()
	s.Await("the problem "+text, harness.Throttle(func() bool {
		return strings.Contains(fmt.Sprint(health(s.t, s.Node(i)).Problems), text)
	}))
}

// preferOwner makes node i the only worker, and so the preferred owner of shard 1.
func (s *site) preferOwner(i int) (stop func()) {
	stop = harness.NewOwnCounter().Own(s.t, s.Cluster, i, 0)
	s.AwaitOwnedBy(1, i)
	return stop
}

// An owner whose read meets damage keeps running and voting. It asks for a restart, and lets another node serve the
// read, although only this node works on the shard.
func TestDamagedTable_Read(t *testing.T) {
	reads := map[string]func(*site){
		"Get": func(s *site) {
			for k := range 50 {
				_, err := s.Node(0).ShardAt(1).Get(s.t.Context(), fmt.Sprint("cold", k))
				s.must(err)
			}
		},
		"List": func(s *site) {
			l, err := s.Node(2).ShardAt(1).List(s.t.Context(), "cold", nil)
			s.must(err)
			count := 0
			for _, err := range l.All() {
				s.must(err)
				count++
			}
			if count != 50 {
				s.t.Errorf("got %d records, want 50", count)
			}
		},
	}
	for read, how := range map[string]harm{"Get": cut, "List": flipped} {
		t.Run(read+"/"+string(how), func(t *testing.T) {
			runSite(t, noScrubs, func(t *testing.T, s *site) {
				s.coldTable()
				defer s.preferOwner(2)()
				defer s.Kill(2) // nodetest would read the damage.
				s.rot(2, how, coldValue(25))
				reads[read](s)
				s.wantProblem(0, "restart node node-")
				s.Kill(1)
				s.write(1)
				s.must(s.Node(2).Err())
			})
		})
	}
}

// coldValue returns the value that coldTable gives to a key.
func coldValue(k int) []byte {
	values := make([]byte, (k+1)*8<<10)
	rand.NewChaCha8([32]byte{}).Read(values)
	return values[k*8<<10:]
}

// rot damages every copy of a value in the tables of node i.
func (s *site) rot(i int, how harm, value []byte) {
	s.t.Helper()
	hits := 0
	for _, name := range s.files(i, "state/*.sst") {
		b, err := os.ReadFile(name)
		s.must(err)
		length := len(bytes.TrimRight(b, "\x00"))
		for end := len(b); ; hits++ {
			end = bytes.LastIndex(b[:end], value[100:116])
			if end < 0 {
				break
			}
			s.must(how.apply(name, float64(end)/float64(length)))
			if how == cut {
				end = 0
			}
		}
	}
	if hits == 0 {
		s.t.Fatalf("no table of node %d has the value", i)
	}
}

// A replica catches up although its leader, the preferred owner, cannot read what the replica lacks.
func TestDamagedTable_CatchUp(t *testing.T) {
	for name, fromLog := range map[string]bool{"FromLog": true, "FromState": false} {
		t.Run(name, func(t *testing.T) {
			keepLog := func(e *env.Env) {
				if fromLog {
					e.KeptEntries = 0
				}
			}
			runSiteIn(t, keepLog, noScrubs, func(t *testing.T, s *site) {
				s.Close(1)
				s.coldTable()
				defer s.preferOwner(2)()
				defer s.Kill(2) // nodetest would read the damage.
				s.rot(2, flipped, coldValue(25))
				s.Restart(1)
				s.Await("three voters", harness.Throttle(func() bool { return health(t, s.Node(0)).FailureTolerance == 1 }))
				s.must(s.Node(2).Err())
				s.wantProblem(0, "its database is damaged")
			})
		})
	}
}

// load writes so many MiB through node 0, and returns the last value of each key. It calls stuck after each write
// that has failed.
func (s *site) load(mib int, stuck func(error)) map[string][]byte {
	random, acked := rand.NewChaCha8([32]byte{1}), map[string][]byte{}
	for k := 0; k < 4*mib; {
		key, value := fmt.Sprint("load", k%20), make([]byte, 256<<10)
		random.Read(value)
		if _, err := s.Node(0).ShardAt(1).Put(harness.Within(s.t, 20*time.Second), key, value, nil); err != nil {
			stuck(fmt.Errorf("after %d MiB: %w", k/4, err))
			continue
		}
		acked[key] = value
		k++
	}
	return acked
}

// wantLoad checks the result of load, and the records of coldTable.
func (s *site) wantLoad(acked map[string][]byte) {
	s.t.Helper()
	for k := range 50 {
		acked[fmt.Sprint("cold", k)] = coldValue(k)
	}
	for key, want := range acked {
		if r, err := s.Node(0).ShardAt(1).Get(s.t.Context(), key); err != nil || !bytes.Equal(r.Value, want) {
			s.t.Errorf("get %s: got %d bytes and %v, want the acknowledged value", key, len(r.Value), err)
		}
	}
	s.wantWrites(0)
}

// With a hidden bit on each of two nodes, compactions meet the damage. Writes succeed, or wait for the restart
// that Health has asked for. Only the nightly run writes enough to exhaust the two nodes.
func TestDamagedTable_Compaction(t *testing.T) {
	mib := harness.Scale(40, 1024)
	runSite(t, noScrubs, func(t *testing.T, s *site) {
		s.PinOwner(1, 0)
		s.coldTable()
		s.restart(1)
		s.rot(1, flipped, coldValue(10))
		s.rot(2, flipped, coldValue(40))
		restarted := false
		acked := s.load(mib, func(err error) {
			t.Log(err)
			if restarted {
				t.Fatal("the writes have stopped again")
			}
			restarted = true
			s.wantProblem(0, "restart node node-")
			s.Close(2)
			s.Restart(2)
		})
		s.must(s.Node(1).Err())
		s.must(s.Node(2).Err())
		s.wantProblem(0, "node node-1: its database is damaged")
		s.wantLoad(acked)
		s.Kill(1) // nodetest would read the damage.
		s.Kill(2)
	})
}

// needColdValue makes every replica read a value of coldTable in order to apply an entry.
func (s *site) needColdValue(k int) {
	_, err := s.Node(0).ShardAt(1).Txn(s.t.Context(), node.Txn{If: []node.Cond{node.ValueIs(fmt.Sprint("cold", k), []byte("other"))}})
	s.must(err)
	time.Sleep(time.Second)
}

// A read that applying needs fails the node, with an error that names the damage and has no stack trace.
func TestDamagedTable_Apply(t *testing.T) {
	runSite(t, noScrubs, func(t *testing.T, s *site) {
		s.PinOwner(1, 0)
		s.coldTable()
		s.MayFail(2)
		s.rot(2, flipped, coldValue(25))
		s.needColdValue(25)
		err := s.Node(2).Err()
		harness.WantErr(t, "the node", err, node.ErrDirUnusable)
		if text := fmt.Sprint(err); strings.Contains(text, "\n") || !strings.Contains(text, "checksum") {
			t.Errorf("got %q, want one line about a checksum", text)
		}
		s.Kill(2)
	})
}

// A node that takes no more entries leaves its shard to the others, although only this node works on the shard.
// Health has asked for a restart long before.
func TestDamagedTable_Exhausted(t *testing.T) {
	mib := harness.Scale(0, 512)
	if mib == 0 {
		t.Skip("only the nightly run writes enough")
	}
	runSite(t, noScrubs, func(t *testing.T, s *site) {
		s.coldTable()
		defer s.preferOwner(2)()
		defer s.Kill(2) // nodetest would read the damage.
		s.rot(2, flipped, coldValue(40))
		const step = 8 // MiB
		var acked map[string][]byte
		var untilAsked, untilStalled int
		for range mib / step {
			if !strings.Contains(fmt.Sprint(health(t, s.Node(0)).Problems), "restart node node-") {
				untilAsked += step
			}
			if s.log.Count("takes no more writes") == 0 {
				untilStalled += step
			}
			acked = s.load(step, func(err error) { t.Fatal(err) })
		}
		t.Logf("Health asked for a restart after %d MiB of values, and the node stalled after %d MiB", untilAsked, untilStalled)
		if untilStalled-untilAsked < 200 || untilStalled == mib {
			t.Errorf("want a stall, and at least 200 MiB of values between the request and the stall")
		}
		s.must(s.Node(2).Err())
		s.wantLoad(acked)
	})
}

// Without another replica, a read that meets damage fails. It never reports a missing key or a short listing, and
// the shard goes on.
func TestDamagedTable_OnlyReplica(t *testing.T) {
	runSite(t, noScrubs, func(t *testing.T, s *site) {
		s.must(s.Node(0).SetReplicas(t.Context(), 1))
		s.Await("one replica", func() bool { return len(s.Replicas(1)) == 1 })
		s.AwaitSettled()
		holder := s.Replicas(1)[0]
		for k := range 50 {
			harness.MustPut(t, s.Node(0).ShardAt(1), fmt.Sprint("cold", k), string(coldValue(k)))
		}
		s.write(25) // compacts the Raft log
		s.restart(holder)
		time.Sleep(time.Second)
		defer s.Kill(holder) // nodetest would read the damage.
		s.rot(holder, flipped, coldValue(25))
		for _, i := range []int{holder, harness.Others(s.Cluster, holder)[0]} {
			shard := s.Node(i).ShardAt(1)
			if _, err := shard.Get(harness.Within(t, 5*time.Second), "cold25"); err == nil || errors.Is(err, node.ErrNotFound) {
				t.Errorf("node %d: got %v, want a failed read", i, err)
			}
			if _, err := shard.List(harness.Within(t, 5*time.Second), "cold", nil); err == nil {
				t.Errorf("node %d: got a listing, want a failed read", i)
			}
		}
		s.write(1)
		s.wantWrites(0)
		s.wantProblem(0, "its database is damaged")
		s.must(s.Node(holder).Err())
	})
}
