package fsm

import (
	"bytes"
	"slices"

	"github.com/oarlock/oarlock/fsm/internal/bloom"
)

const (
	// filterAfter is the number of reads of absent keys after which a machine starts a filter.
	filterAfter = 256
	// scanPerMiss is how many bytes of records are scanned for each read of an absent key. The scan
	// then takes about as long as those reads did.
	scanPerMiss = 16 << 10
	// maxScan bounds the bytes of records that one Apply scans.
	maxScan = 1 << 20
	// minStaleKeys is the number of deleted keys below which a filter is not worth rebuilding.
	minStaleKeys = 1 << 16
)

// A keyFilter tells that a config record is absent without reading the storage, where that takes a
// search of every level. Only Apply uses it. The zero value knows nothing.
//
// A wrong "absent" would make replicas diverge, so keys has every existing key that the scan has
// passed. Such a key was pending when the filter started, or was created later, or has been in the
// storage throughout, where the scan found it. The filter is never stored. It is part of the state
// in memory, so Open and Restore begin without one.
type keyFilter struct {
	keys     *bloom.Filter // nil until the filter starts
	next     []byte        // the first key that the scan has not passed
	complete bool          // the scan has passed all keys
	misses   int           // reads of absent keys since the last step of the scan
	stale    int           // deletions since the start
}

// absent reports whether key certainly has no record, alive or dead.
func (f *keyFilter) absent(key []byte) bool {
	return (f.complete || bytes.Compare(key, f.next) < 0) && !f.keys.MayContain(key)
}

// getRow is like the function getRow, but skips the read if the key is known to be absent.
func (f *keyFilter) getRow(r source, gen generationPrefix, key []byte) (*row, error) {
	if f.absent(key) {
		return nil, nil
	}
	rec, err := getRow(r, gen, key)
	if rec == nil && !f.complete {
		f.misses++
	}
	return rec, err
}

// noteEdit must be called for every change of a record. Keys cannot be removed from the filter, so
// it starts over once most of them have been deleted.
func (f *keyFilter) noteEdit(e *edit) {
	switch {
	case f.keys == nil:
	case e.rec == nil:
		f.stale++
		if f.stale > max(minStaleKeys, f.keys.Len()/2) {
			*f = keyFilter{}
		}
	case e.old == nil:
		f.keys.Add(e.key)
	}
}

// extend continues the scan in proportion to the reads that a complete filter would have saved.
// Every record that r lacks must be in pending.
func (f *keyFilter) extend(r source, gen generationPrefix, pending pendingEdits) {
	if f.misses == 0 || f.keys == nil && f.misses < filterAfter {
		return
	}
	if f.keys == nil {
		f.keys = bloom.New()
		for i := range pending {
			f.keys.Add(pending[i].key)
		}
	}
	budget := min(f.misses, maxScan/scanPerMiss) * scanPerMiss
	f.misses = 0
	var next []byte
	err := eachBetween(r, gen.recordKey(nil, f.next), gen.key(nil, kindRecord+1), func(suffix, value []byte) error {
		if budget <= 0 {
			next = slices.Clone(suffix[1:])
			return errStopScan
		}
		f.keys.Add(suffix[1:])
		budget -= prefixLen + len(suffix) + len(value)
		return nil
	})
	// After an error the scan does not advance. Its keys are still looked up in the storage, and a
	// later call scans them again.
	if err == nil {
		f.next, f.complete = next, next == nil
	}
}
