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
		kindEphemeral, kindTimed, kindApplied, kindClaim, kindCounters, kindJob, kindPassed, kindWait, kindSession, kindResult, kindClaimant,
		kindTotal, kindClosure, kindRecord, kindHistory, kindValue, kindEnding,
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
	var replicas []space // the first existing generation of each replica
	for ok := it.First(); ok; ok = it.Next() {
		k := it.Key()
		switch {
		case len(k) == 2+2*8 && k[1] == pointerSpace:
		case len(k) > spaceLen && k[1] == dataSpace && bytes.IndexByte(kinds, k[spaceLen]) >= 0:
			if n := len(replicas); n == 0 || !bytes.HasPrefix(k, replicas[n-1][:spaceLen-8]) {
				replicas = append(replicas, space(k[:spaceLen]))
			}
		default:
			return errors.Join(fmt.Errorf("scan state: %w: key %x is of no known kind", ErrCorrupt, k), it.Close())
		}
	}
	if err := it.Close(); err != nil {
		return fmt.Errorf("scan state: %w", err)
	}
	for _, x := range replicas {
		shard, replica, err := parseNumbers(x[2:spaceLen-8], 2)
		if err != nil {
			return err
		}
		sp, err := currentSpace(r, shard, replica)
		if err == nil {
			_, err = readCounters(r, sp)
		}
		if err != nil {
			return fmt.Errorf("scan state of shard %d, replica %d: %w", shard, replica, err)
		}
		applied, err := readApplied(r, sp)
		if err != nil {
			return fmt.Errorf("scan state of shard %d, replica %d: %w", shard, replica, err)
		}
		found(shard, replica, applied)
	}
	return nil
}
