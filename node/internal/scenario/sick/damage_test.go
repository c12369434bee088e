//go:build integration

package sick_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A harm returns a file's content after damage at an offset. Nil means that the file is deleted.
type harm func(b []byte, at int) []byte

var harms = map[string]harm{
	"flipped":   func(b []byte, at int) []byte { b[at] ^= 0x10; return b },
	"truncated": func(b []byte, at int) []byte { return b[:at] },
	"zeroed":    func(b []byte, at int) []byte { clear(b[at:min(len(b), at+4096)]); return b },
	"removed":   func([]byte, int) []byte { return nil },
}

// A node with damaged files starts beside a node that lacks the latest writes, while the only other
// copy is away. The two never form a quorum that has forgotten those writes. When the third node
// returns nothing is missing, and the damaged node is re-replicated once it gets an empty
// directory.
//
// See https://github.com/nats-io/nats-server/issues/5382.
func TestDamage_CorruptFileLosesNoWrite(t *testing.T) {
	for kind, pattern := range map[string]string{"log": ".log", "table": ".sst", "manifest": "MANIFEST"} {
		for how, h := range harms {
			for _, seed := range harness.Seeds(1, 25) {
				t.Run(fmt.Sprintf("%s/%s/%d", kind, how, seed), func(t *testing.T) {
					where := 0.5
					if seed > 0 {
						where = rand.New(rand.NewPCG(104, seed)).Float64()
					}
					damagedMinority(t, seed%2 == 0, func(fs vfs.FS) error { return harmNewest(fs, pattern, h, where) })
				})
			}
		}
	}
}

// damagedMinority runs one case of TestDamage_CorruptFileLosesNoWrite. The node is killed or closed
// before its files are damaged.
func damagedMinority(t *testing.T, killed bool, spoil func(vfs.FS) error) {
	var disks [3]vfs.FS
	o := &nodetest.Options{Config: harness.ReplaceAfter(10 * time.Second), Env: func(i int, e *env.Env) { disks[i] = e.FS }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		sound := c.AwaitOwner(1)
		hurt, behind := (sound+1)%3, (sound+2)%3
		c.Isolate(behind)
		const written = 10
		for k := range written {
			if k == written/2 { // a start puts what the store's log has into a table
				c.Close(hurt)
				c.Restart(hurt)
			}
			harness.MustPut(t, c.Node(sound).ShardAt(1), fmt.Sprintf("k%d", k), fmt.Sprint(k))
		}
		c.Kill(sound)
		c.Disk(hurt).LoseUnsynced(false)
		if killed {
			c.Kill(hurt)
			time.Sleep(time.Second)
		} else {
			c.Close(hurt)
		}
		if err := spoil(disks[hurt]); err != nil {
			t.Fatal(err)
		}
		c.MayFail(hurt)
		c.Heal()
		refused := c.TryRestart(hurt)
		if refused != nil && (!errors.Is(refused, node.ErrDirUnusable) || !strings.Contains(refused.Error(), "empty")) {
			t.Errorf("start: got %q, want ErrDirUnusable and the advice of an empty directory", refused)
		}
		last := fmt.Sprintf("k%d", written-1)
		if _, err := c.Node(behind).ShardAt(1).Get(harness.Within(t, 10*time.Second), last); err != nil && !errors.Is(err, node.ErrNoQuorum) {
			t.Fatalf("get of what was acknowledged, beside the damaged node: got %v, want it, or ErrNoQuorum", err)
		}
		c.Restart(sound)
		harness.WantValues(t, c, behind, written)
		if refused == nil {
			c.Kill(hurt)
		}
		wantRebuilt(t, c, hurt, written)
	})
}

// wantRebuilt restarts the stopped node i with an empty directory, and checks that it gets replicas
// and the values.
func wantRebuilt(t *testing.T, c *nodetest.Cluster, i, values int) {
	t.Helper()
	c.Wipe(i)
	c.Restart(i)
	c.Await("replicas on the empty directory", harness.Throttle(func() bool { return harness.HasReplicas(c, harness.Others(c, i)[0], c.Node(i).ID()) }))
	harness.WantValues(t, c, i, values)
}

// harmNewest damages the store's newest file whose name contains pattern, at a fraction of its
// length.
func harmNewest(fs vfs.FS, pattern string, h harm, part float64) error {
	names, err := fs.List("/data/state")
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, pattern) || strings.HasPrefix(name, "marker") })
	name := "/data/state/" + slices.Max(names)
	f, err := fs.Open(name)
	if err != nil {
		return err
	}
	b, err := io.ReadAll(f)
	if err := errors.Join(err, f.Close(), fs.Remove(name)); err != nil {
		return err
	}
	b = h(b, int(part*float64(len(b))))
	if b == nil {
		return nil
	}
	f, err = fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Close())
}

// A node's state is rolled back to before its latest snapshot, taken or received. The node never
// runs with that gap: it fails and reports why. Its process and the cluster survive.
//
// See https://github.com/lni/dragonboat/issues/156.
func TestDamage_StateBehindItsSnapshot(t *testing.T) {
	for name, sent := range map[string]bool{"own": false, "sent": true} {
		t.Run(name, func(t *testing.T) {
			var disks [3]vfs.FS
			o := &nodetest.Options{Config: harness.ReplaceAfter(10 * time.Second), Env: func(i int, e *env.Env) {
				harness.ShortLogs(i, e)
				disks[i] = e.FS
			}}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				owner := c.AwaitOwner(1)
				i := harness.Others(c, owner)[0]
				c.Close(i)
				older := swapState(t, disks[i], nil)
				if !sent {
					c.Restart(i)
					c.AwaitReady()
				}
				const written = 40
				for k := range written {
					harness.MustPut(t, c.Node(owner).ShardAt(1), fmt.Sprintf("k%d", k), fmt.Sprint(k))
				}
				if sent {
					c.Restart(i)
					c.AwaitReady()
				}
				c.Await("the replica to catch up", func() bool { return c.Node(i).Status().Shards[1].Applied >= written })
				time.Sleep(100 * time.Millisecond) // the file of one that was sent is emptied
				c.Close(i)
				swapState(t, disks[i], older)
				c.MayFail(i)
				c.Restart(i)
				c.Await("the node to fail", func() bool { return c.Node(i).Err() != nil })
				if err := c.Node(i).Err(); !errors.Is(err, raft.ErrStateBehind) || !errors.Is(err, node.ErrDirUnusable) || !strings.Contains(err.Error(), "with an empty directory") {
					t.Errorf("got %v, want %v and what to do", err, raft.ErrStateBehind)
				}
				c.Kill(i)
				wantRebuilt(t, c, i, written)
			})
		})
	}
}

// swapState returns the shard states in a stopped node's store, by key. If replacements are given,
// it writes them instead.
func swapState(t *testing.T, fs vfs.FS, other map[string][]byte) map[string][]byte {
	t.Helper()
	db, err := pebble.Open("/data/state", &pebble.Options{FS: fs, Logger: storage.NewGuard(hclog.NewNullLogger(), nil)})
	if err != nil {
		t.Fatal(err)
	}
	low, high := []byte{fsm.KeyPrefix}, []byte{fsm.KeyPrefix + 1}
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: low, UpperBound: high})
	if err != nil {
		t.Fatal(err)
	}
	was := map[string][]byte{}
	for it.First(); it.Valid(); it.Next() {
		was[string(it.Key())] = slices.Clone(it.Value())
	}
	err = it.Close()
	if other != nil {
		err = errors.Join(err, db.DeleteRange(low, high, pebble.NoSync))
	}
	for k, v := range other {
		err = errors.Join(err, db.Set([]byte(k), v, pebble.NoSync))
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	return was
}
