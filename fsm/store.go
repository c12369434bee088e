package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Destroy durably removes all data of a shard's replica. The machine must be closed. It is not an
// error if the replica has no data.
func Destroy(db *pebble.DB, shard, replica uint64) error {
	b := db.NewBatch()
	defer b.Close()
	all := newGenerationPrefix(shard, replica, 0)
	prefix := all[:prefixLen-8]
	if err := errors.Join(
		b.DeleteRange(prefix, Successor(prefix), nil),
		b.Delete(pointerKey(shard, replica), nil),
		b.Commit(pebble.Sync),
	); err != nil {
		return fmt.Errorf("destroy shard %d, replica %d: %w", shard, replica, err)
	}
	return nil
}

// Size estimates the compressed size on disk, in bytes, of a shard's replica. It omits very recent
// writes.
func Size(db *pebble.DB, shard, replica uint64) (uint64, error) {
	all := newGenerationPrefix(shard, replica, 0)
	prefix := all[:prefixLen-8]
	return db.EstimateDiskUsage(prefix, Successor(prefix))
}

// Stored returns the applied index that r stores for a shard's replica, or 0 if there is none. It
// can return ErrCorrupt or an error from r.
func Stored(r pebble.Reader, shard, replica uint64) (uint64, error) {
	gen, err := currentGeneration(r, shard, replica)
	if err != nil {
		return 0, err
	}
	return readApplied(r, gen)
}

// Replicas calls found for each replica that has data in r, by shard and id.
func Replicas(r pebble.Reader, found func(shard, replica uint64)) error {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: []byte{KeyPrefix, dataTag}, UpperBound: []byte{KeyPrefix, dataTag + 1}})
	if err != nil {
		return fmt.Errorf("find replicas: %w", err)
	}
	for ok := it.First(); ok && err == nil; {
		var shard, replica uint64
		if k := it.Key(); len(k) < prefixLen {
			err = fmt.Errorf("find replicas: %w: key %x", ErrCorrupt, k)
		} else {
			shard, replica = binary.BigEndian.Uint64(k[2:]), binary.BigEndian.Uint64(k[10:])
			found(shard, replica)
			ok = it.SeekGE(Successor(k[:prefixLen-8]))
		}
	}
	return errors.Join(err, it.Close())
}

// currentGeneration follows the pointer to the current generation. Without a pointer it is the
// first one.
func currentGeneration(r pebble.Reader, shard, replica uint64) (generationPrefix, error) {
	v, found, err := get(r, pointerKey(shard, replica))
	if err != nil {
		return generationPrefix{}, err
	}
	if !found {
		return newGenerationPrefix(shard, replica, 1), nil
	}
	if len(v) != 8 {
		return generationPrefix{}, fmt.Errorf("%w: pointer of %d bytes", ErrCorrupt, len(v))
	}
	return newGenerationPrefix(shard, replica, binary.BigEndian.Uint64(v)), nil
}

// initialise writes the first counters of a replica that has none. No sync is needed, because
// everything that is applied later follows them in the storage's log.
func initialise(db *pebble.DB, gen generationPrefix, first counters) error {
	key := gen.key(nil, kindCounters)
	_, found, err := get(db, key)
	if err != nil || found {
		return err
	}
	if err := checkEmpty(db, gen); err != nil {
		return err
	}
	return db.Set(key, appendCounters(nil, first), pebble.NoSync)
}

// checkEmpty checks that a generation without counters has no other records either.
func checkEmpty(r pebble.Reader, gen generationPrefix) error {
	return eachRecord(r, gen, func(suffix, _ []byte) error {
		return fmt.Errorf("%w: counters are missing", ErrCorrupt)
	})
}

// deleteOtherGenerations deletes all generations of the replica except gen. Restores leave them
// behind.
func deleteOtherGenerations(db *pebble.DB, gen generationPrefix) error {
	prefix := gen[:prefixLen-8]
	first := gen
	clear(first[prefixLen-8:])
	if err := clearRange(db, first[:], gen[:]); err != nil {
		return err
	}
	return clearRange(db, gen.end(), Successor(prefix))
}

// clearRange deletes a range unless it is empty, because a needless range deletion slows later
// reads.
func clearRange(db *pebble.DB, low, high []byte) error {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: low, UpperBound: high})
	if err != nil {
		return err
	}
	found := it.First()
	if err := it.Close(); err != nil || !found {
		return err
	}
	return db.DeleteRange(low, high, pebble.NoSync)
}

// get returns a copy of a value.
func get(r source, key []byte) (value []byte, found bool, err error) {
	v, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	return append([]byte(nil), v...), true, closer.Close()
}

// getRow returns the stored record of key, which may be dead, or nil if there is none.
func getRow(r source, gen generationPrefix, key []byte) (*row, error) {
	if len(key) == 0 || len(key) > MaxKey {
		return nil, nil
	}
	v, closer, err := r.Get(gen.recordKey(make([]byte, 0, prefixLen+1+len(key)), key))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	rec, err := decodeRow(key, v)
	return rec, errors.Join(err, closer.Close())
}

func readCounters(r source, gen generationPrefix) (counters, error) {
	v, found, err := get(r, gen.key(nil, kindCounters))
	if err != nil {
		return counters{}, err
	}
	if !found {
		return counters{}, fmt.Errorf("%w: counters are missing", ErrCorrupt)
	}
	return decodeCounters(v)
}

func readApplied(r pebble.Reader, gen generationPrefix) (uint64, error) {
	v, found, err := get(r, gen.key(nil, kindApplied))
	if err != nil || !found {
		return 0, err
	}
	if len(v) != 8 {
		return 0, fmt.Errorf("%w: applied index of %d bytes", ErrCorrupt, len(v))
	}
	return binary.BigEndian.Uint64(v), nil
}

// eachRecord calls fn for every record of a generation whose kind comes after kindApplied, in key
// order. The slices are valid only during the call.
func eachRecord(r pebble.Reader, gen generationPrefix, fn func(suffix, value []byte) error) error {
	return eachBetween(r, gen.key(nil, kindApplied+1), gen.end(), fn)
}

// errStopScan ends eachBetween early and successfully.
var errStopScan = errors.New("stop the scan")

// eachBetween is like eachRecord for the keys in [low, high), which lie in one generation.
func eachBetween(r source, low, high []byte, fn func(suffix, value []byte) error) error {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: low, UpperBound: high})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err == nil {
			err = fn(it.Key()[prefixLen:], v)
		}
		if err == errStopScan {
			break
		}
		if err != nil {
			return errors.Join(err, it.Close())
		}
	}
	return it.Close()
}

// Splits returns the keys that enclose a replica's history and its separate values, in order. Both
// grow only at their ends, so a database compacts less if none of its tables spans these keys.
func Splits(r pebble.Reader, shard, replica uint64) ([][]byte, error) {
	gen, err := currentGeneration(r, shard, replica)
	if err != nil {
		return nil, err
	}
	return [][]byte{gen.key(nil, kindHistory), gen.key(nil, kindValue), gen.end()}, nil
}
