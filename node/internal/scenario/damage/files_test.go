//go:build integration

package damage_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

const snapshotFiles = "raft/*/*/*/snapshot-1-*/*/"

// receiveSnapshot leaves node 2 with a snapshot that its leader has sent.
func (s *site) receiveSnapshot() {
	s.Close(2)
	s.write(40)
	s.Restart(2)
	s.AwaitReady()
	time.Sleep(time.Second)
}

// Whatever happens to a file of one node, the process survives, no acknowledged write is lost, and the
// runbook restores three good copies. Outside the nightly run, the seed picks one case for each kind.
func TestEveryFile(t *testing.T) {
	kinds := []struct {
		name, pattern string
		oldest        bool // otherwise the newest file
		ownSnapshot   bool
		harmless      bool // the node must keep its directory
	}{
		{name: "Identity", pattern: "node.json"},
		{name: "Addresses", pattern: "addresses.json"},
		{name: "Lock", pattern: "LOCK"},
		{name: "Log", pattern: "state/*.log"},
		{name: "Table", pattern: "state/*.sst"},
		{name: "Manifest", pattern: "state/MANIFEST-*"},
		{name: "PreviousManifest", pattern: "state/MANIFEST-*", oldest: true, harmless: true},
		{name: "ManifestMarker", pattern: "state/marker.manifest.*"},
		{name: "FormatMarker", pattern: "state/marker.format-version.*"},
		{name: "Options", pattern: "state/OPTIONS-*"},
		{name: "Journal", pattern: "state/SYNCED", harmless: true},
		{name: "StateLock", pattern: "state/LOCK"},
		{name: "RaftFlags", pattern: "raft/dragonboat.ds"},
		{name: "RaftID", pattern: "raft/NODEHOST.ID"},
		{name: "RaftLock", pattern: "raft/LOCK"},
		{name: "ReceivedSnapshot", pattern: snapshotFiles + "*.gbsnap", harmless: true},
		{name: "OwnSnapshot", pattern: snapshotFiles + "*.gbsnap", ownSnapshot: true, harmless: true},
		{name: "SnapshotMetadata", pattern: snapshotFiles + "snapshot.metadata", ownSnapshot: true, harmless: true},
	}
	for k, kind := range kinds {
		for _, seed := range harness.Seeds(1, 8) {
			n := seed + uint64(k)
			how, running := []harm{flipped, zeroed, cut, deleted}[n%4], n/4%2 == 0
			t.Run(fmt.Sprintf("%s/%s/Running=%t", kind.name, how, running), func(t *testing.T) {
				runSite(t, nil, func(t *testing.T, s *site) {
					id := s.Node(2).ID()
					s.receiveSnapshot()
					if kind.ownSnapshot {
						s.write(25)
						time.Sleep(time.Second)
					}
					s.MayFail(2)
					if !running {
						s.Close(2)
					}
					names := s.files(2, kind.pattern)
					if !kind.oldest {
						slices.Reverse(names)
					}
					s.must(how.apply(names[0], rand.New(rand.NewPCG(seed, uint64(k))).Float64()))
					s.write(2)
					if err := s.findDamage(2); err != nil {
						t.Log(err)
						if kind.harmless {
							t.Error("the node cannot keep its directory")
						}
						s.replace(2, id)
					}
					s.wantThreeGoodCopies()
				})
			})
		}
	}
}

// findDamage returns what an operator sees of node i before or after its next start.
func (s *site) findDamage(i int) error {
	look := func() error {
		time.Sleep(3 * time.Second)
		if r := verify(s.t, s.Node(0)); len(r.Problems) > 0 {
			return errors.New(r.Problems[0])
		}
		return s.Node(i).Err()
	}
	if s.Node(i) != nil {
		if err := look(); err != nil {
			return err
		}
		s.Close(i)
	}
	if err := s.TryRestart(i); err != nil {
		return err
	}
	return look()
}

// A job damages the logs of all nodes. They write their memory out at Close, or in time for a crash.
func TestLostLogs(t *testing.T) {
	for _, x := range []struct {
		how   harm
		crash bool
	}{{deleted, false}, {cut, false}, {deleted, true}, {cut, true}, {flipped, true}} {
		t.Run(fmt.Sprintf("%s/Crash=%t", x.how, x.crash), func(t *testing.T) {
			runSite(t, nil, func(t *testing.T, s *site) {
				for range 2 { // The second round also has spare logs.
					time.Sleep(21 * time.Second)
					s.write(5)
					for i := range 3 {
						for _, name := range s.files(i, "state/*.log") {
							s.must(x.how.apply(name, 0))
						}
					}
					s.write(5)
				}
				if x.crash {
					time.Sleep(21 * time.Second)
					synctest.Wait()
					copied := t.TempDir()
					s.must(os.CopyFS(copied, os.DirFS(s.root)))
					s.root = copied
				}
				for i := range 3 {
					s.Close(i)
				}
				s.log.Want(t, "written again from memory")
				for i := range 3 {
					s.Restart(i)
				}
				s.wantThreeGoodCopies()
			})
		})
	}
}

// A node that fails for a deleted lock file still saves what its deleted logs held.
func TestLostLockAndLogs(t *testing.T) {
	runSite(t, nil, func(t *testing.T, s *site) {
		s.write(5)
		s.MayFail(2)
		for _, name := range append(s.files(2, "state/*.log"), s.files(2, "state/LOCK")...) {
			s.must(os.Remove(name))
		}
		<-s.Node(2).Done()
		s.restart(2)
		s.wantThreeGoodCopies()
	})
}

// The file of a restored snapshot is recreated.
func TestLostSnapshotFile(t *testing.T) {
	runSite(t, nil, func(t *testing.T, s *site) {
		for _, spoil := range []func(name string) error{
			func(name string) error { return flipped.apply(name, 0.005) },
			func(name string) error { return flipped.apply(name, 0.97) },
			func(name string) error { return zeroed.apply(name, 0) },
			func(name string) error { return cut.apply(name, 0.99) },
			func(name string) error { return os.RemoveAll(filepath.Dir(filepath.Dir(name))) },
		} {
			s.receiveSnapshot()
			s.Close(2)
			s.must(spoil(slices.Max(s.files(2, snapshotFiles+"*.gbsnap"))))
			s.Restart(2)
			s.AwaitReady()
		}
		s.log.Want(t, "recreating the file of a snapshot")
		s.wantWrites(2)
	})
}

// Nodes take and receive snapshots after a job has deleted the directories for them.
func TestLostDirectories(t *testing.T) {
	runSite(t, nil, func(t *testing.T, s *site) {
		s.Isolate(2)
		for i := range 3 {
			s.must(os.RemoveAll(filepath.Dir(s.files(i, "raft/*/[0-9]*")[0])))
		}
		s.write(40)
		s.Heal()
		s.wantThreeGoodCopies()
	})
}

// coldTable gives node 2 a table with records that it has not read, and returns the table's name.
func (s *site) coldTable() string {
	random := rand.NewChaCha8([32]byte{})
	for k := range 50 {
		value := make([]byte, 8<<10)
		random.Read(value)
		harness.MustPut(s.t, s.Node(0).ShardAt(1), fmt.Sprint("cold", k), string(value))
	}
	s.write(25) // compacts the Raft log
	s.restart(2)
	time.Sleep(time.Second)
	size := func(name string) int {
		info, err := os.Stat(name)
		s.must(err)
		return int(info.Size())
	}
	return slices.MaxFunc(s.files(2, "state/*.sst"), func(a, b string) int { return size(a) - size(b) })
}
