package node

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/raftlog"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/transport/memnet"
)

// Every key of the node's database has one owner, by its first byte.
func TestState_Owners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMachine(t, memnet.New(memnet.Options{})).open(t, memAddr(0), func(c *Config) { c.Bootstrap = 1 })
		awaitReady(t, n)
		if _, err := n.ShardAt(1).Put(t.Context(), "k", []byte("v"), nil); err != nil {
			t.Fatal(err)
		}
		it, err := n.disk.db.NewIter(nil)
		if err != nil {
			t.Fatal(err)
		}
		found := map[byte]bool{}
		for ok := it.First(); ok; ok = it.Next() {
			found[it.Key()[0]] = true
		}
		if err := it.Close(); err != nil {
			t.Fatal(err)
		}
		want := []byte{stateMark[0], fsm.KeyPrefix, raftlog.KeyPrefix}
		if diff := cmp.Diff(want, slices.Sorted(maps.Keys(found))); diff != "" {
			t.Errorf("first bytes of keys: -want +got:\n%s", diff)
		}
	})
}

// openStore opens a database in memory with the node's options, until the test ends.
func openStore(t *testing.T) *pebble.DB {
	t.Helper()
	o := storeOptions(vfs.NewMem())
	defer o.Cache.Unref()
	o.Logger = storage.NewGuard(hclog.NewNullLogger(), nil)
	db, err := pebble.Open("/data", o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return db
}

// What was read from tables stays in memory for the next read, also when the writes take all the memory that they may: Pebble counts theirs as the cache's.
func TestStoreOptions_KeepsBlocks(t *testing.T) {
	db := openStore(t)
	const records = 640
	key := func(i int) []byte { return fmt.Appendf(nil, "%04d", i) }
	for i := range records { // 40 MiB: the writes have come to their full size
		if err := db.Set(key(i), make([]byte, 64<<10), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Flush(); err != nil { // until then there may be more of them than usual
		t.Fatal(err)
	}
	read := func() (misses int64) {
		before := db.Metrics().BlockCache.Misses
		for i := range 100 {
			v, c, err := db.Get(key(i))
			if err != nil || len(v) != 64<<10 {
				t.Fatalf("get: %d bytes, %v", len(v), err)
			}
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
		}
		return db.Metrics().BlockCache.Misses - before
	}
	if first, again := read(), read(); first < 100 || again > 10 {
		t.Errorf("100 records took %d reads of the disk, and then %d, want about 100 and none", first, again)
	}
}

// Keys that rise and are deleted from behind, as those of one busy shard's log and history, take no
// more and more space, though few of their tables overlap.
//
// See https://github.com/lni/dragonboat/issues/146.
func TestStoreOptions_FreesRisingKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openStore(t)
		const written, kept, size = 1250, 100, 4 << 10
		const table = 10 // values: fewer than a memtable takes, as it is the number of tables that counts
		key := func(i int) []byte { return fmt.Appendf(nil, "h%06d", i) }
		random, value := rand.NewChaCha8([32]byte{}), make([]byte, size) // what compresses would take no space if it stayed
		var most int64
		var err error
		for i := range written {
			_, _ = random.Read(value)
			err = errors.Join(err, db.Set(key(i), value, pebble.NoSync))
			if i%kept == 0 && i > kept {
				err = errors.Join(err, db.DeleteRange(key(i-2*kept), key(i-kept), pebble.NoSync))
				most = max(most, db.Metrics().Total().TablesSize)
			}
			if i%table == 0 {
				err = errors.Join(err, db.Flush())
				synctest.Wait() // for compactions
			}
		}
		if err != nil || most > written*size/2 {
			t.Errorf("got %d KiB of tables for the last %d of %d, %v, want %d at most", most>>10, kept*size>>10, written*size>>10, err, written*size/2>>10)
		}
	})
}

// A database opens only for the node and cluster that its manifest names, and in a format that the binary knows; else the error has the field, its value
// and the mend.
func TestState_Manifest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, memnet.New(memnet.Options{}))
		n := m.open(t, memAddr(0), func(c *Config) { c.Bootstrap = 1 })
		awaitReady(t, n)
		id, cluster := n.ID(), n.Status().Cluster
		mustClose(t, n)
		set := func(v string) (old string) {
			t.Helper()
			db, err := pebble.Open("/data/"+stateDir, &pebble.Options{FS: m.fs, Logger: storage.NewGuard(hclog.NewNullLogger(), nil)})
			if err != nil {
				t.Fatal(err)
			}
			b, c, err := db.Get([]byte(stateMark))
			if err != nil {
				t.Fatal(err)
			}
			old = string(b)
			if err := errors.Join(c.Close(), db.Set([]byte(stateMark), []byte(v), pebble.Sync), db.Close()); err != nil {
				t.Fatal(err)
			}
			return old
		}
		good := fmt.Sprintf(`{"format":1,"node":%q,"cluster":%q}`, id, cluster)
		if got := set(good); got != good {
			t.Errorf("manifest: got %s, want %s", got, good)
		}
		for v, want := range map[string][]string{
			fmt.Sprintf(`{"format":2,"node":%q,"more":1}`, id):           {"format = 2", "newer binary"},
			fmt.Sprintf(`{"node":%q}`, id):                               {"format = 0"},
			fmt.Sprintf(`{"format":1,"node":%q,"more":1}`, id):           {`"more"`, "newer binary"},
			fmt.Sprintf(`{"format":1,"node":"x","cluster":%q}`, cluster): {`node = "x"`, id, "restore the whole directory"},
			fmt.Sprintf(`{"format":1,"node":%q,"cluster":"x"}`, id):      {`cluster = "x"`, cluster, "restore the whole directory"},
			id: {id, "empty directory"},
		} {
			set(v)
			n, err := m.tryOpen(t, memAddr(0), nil)
			if err == nil {
				mustClose(t, n)
				t.Errorf("manifest %s: the node opened", v)
				continue
			}
			for _, w := range append(want, `Config.Dir = "/data"`) {
				if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), w) {
					t.Errorf("manifest %s: got %q, want ErrInvalid with %q", v, err, w)
				}
			}
		}
		set(fmt.Sprintf(`{"format":1,"node":%q}`, id)) // a crash came before it was bound
		n = m.open(t, memAddr(0), nil)
		awaitReady(t, n)
		mustClose(t, n)
		if got := set(good); got != good {
			t.Errorf("manifest after a start: got %s, want %s", got, good)
		}
	})
}
