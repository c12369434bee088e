package fsm

import (
	"bytes"
	"hash/maphash"
	"sync/atomic"
)

// A machine caches up to readSlots recently read records whose key and value fit in readBytes.
const (
	readSlots = 256
	readBytes = 1 << 10
)

// A readCache holds records that Get has read. Any write to the storage invalidates all of them: a
// counter is incremented before and after each write. A record that is read during a write is not
// cached, because it may predate the write. The zero value is empty.
type readCache struct {
	writes atomic.Uint64 // odd while a write is in progress
	slots  [readSlots]atomic.Pointer[readCacheEntry]
}

// A readCacheEntry is a cached record. It is immutable.
type readCacheEntry struct {
	rec    Record
	gen    generationPrefix
	writes uint64
}

var readSeed = maphash.MakeSeed()

// invalidateDuring runs a write to the storage.
func (c *readCache) invalidateDuring(write func() error) error {
	c.writes.Add(1)
	defer c.writes.Add(1)
	return write()
}

// get returns the record of key, which the caller owns. It calls read on a cache miss.
func (c *readCache) get(gen generationPrefix, key []byte, read func() (Record, error)) (Record, error) {
	slot := &c.slots[maphash.Bytes(readSeed, key)%readSlots]
	writes := c.writes.Load()
	r := slot.Load()
	current := r != nil && r.writes == writes && r.gen == gen
	if current && bytes.Equal(r.rec.Key, key) {
		return r.rec.cloneWithKey(key), nil
	}
	rec, err := read()
	if err == nil && writes%2 == 0 && len(key)+len(rec.Value) <= readBytes {
		slot.Store(&readCacheEntry{rec.cloneWithKey(bytes.Clone(key)), gen, writes})
	}
	return rec, err
}

// cloneWithKey returns a copy of r that uses key as its Key.
func (r Record) cloneWithKey(key []byte) Record {
	r.Key, r.Value = key, bytes.Clone(r.Value)
	return r
}
