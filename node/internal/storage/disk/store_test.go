package disk

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/storage"
)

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

// Blocks stay cached when the memtables are at full size, although Pebble charges memtables to the
// cache.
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

// Ascending keys that are deleted oldest first, like a busy shard's log, use bounded space although
// their tables rarely overlap.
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
