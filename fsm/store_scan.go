package fsm

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// knownKinds has each kind of record once.
func knownKinds() []byte {
	return []byte{
		kindEphemeral, kindTTL, kindApplied, kindClaim, kindCounters, kindJob, kindPassed, kindClaimWait, kindSession, kindResult, kindClaimant,
		kindPermits, kindLockDelay, kindRecord, kindHistory, kindValue, kindCleanup, kindTimeMark,
	}
}

// Scan checks all keys of this package in r, which must not change during the call; a snapshot is
// suitable. It calls found for each replica with the replica's applied index. It returns ErrCorrupt
// for a key that this package does not write or for state without counters, and passes on errors
// from r.
func Scan(r pebble.Reader, found func(shard, replica, applied uint64)) error {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: []byte{KeyPrefix}, UpperBound: []byte{KeyPrefix + 1}})
	if err != nil {
		return fmt.Errorf("scan state: %w", err)
	}
	kinds := knownKinds()
	var replicas []generationPrefix // the first existing generation of each replica
	for ok := it.First(); ok; ok = it.Next() {
		k := it.Key()
		switch {
		case len(k) == 2+2*8 && k[1] == pointerTag:
		case len(k) > prefixLen && k[1] == dataTag && bytes.IndexByte(kinds, k[prefixLen]) >= 0:
			if n := len(replicas); n == 0 || !bytes.HasPrefix(k, replicas[n-1][:prefixLen-8]) {
				replicas = append(replicas, generationPrefix(k[:prefixLen]))
			}
		default:
			return errors.Join(fmt.Errorf("scan state: %w: key %x is of no known kind", ErrCorrupt, k), it.Close())
		}
	}
	if err := it.Close(); err != nil {
		return fmt.Errorf("scan state: %w", err)
	}
	for _, x := range replicas {
		shard, replica, err := parseNumbers(x[2:prefixLen-8], 2)
		if err != nil {
			return err
		}
		gen, err := currentGeneration(r, shard, replica)
		if err == nil {
			_, err = readCounters(r, gen)
		}
		if err != nil {
			return fmt.Errorf("scan state of shard %d, replica %d: %w", shard, replica, err)
		}
		applied, err := readApplied(r, gen)
		if err != nil {
			return fmt.Errorf("scan state of shard %d, replica %d: %w", shard, replica, err)
		}
		found(shard, replica, applied)
	}
	return nil
}
