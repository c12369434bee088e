package fsm

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// KeyPrefix is the first byte of every key that this package writes. All shards of a node may share
// a database, and so may other users that avoid this prefix.
const KeyPrefix = 'f'

// The second byte of a key separates the pointers to generations from their data.
const (
	pointerTag = 'g'
	dataTag    = 'd'
)

// The kinds of records in a generation. The kind is the byte after the generation's prefix, and
// determines the order in a snapshot. Kinds up to kindApplied are neither hashed nor included in
// snapshots. The first two are indexes derived from the config records.
const (
	kindEphemeral = 'E' // session, key of an ephemeral record → nothing
	kindTTL       = 'T' // key of a config record with a TTL → its revision, TTL and age

	kindApplied   = 'a' // index of the last applied entry
	kindClaim     = 'c' // the last claim
	kindCleanup   = 'e' // id → ended session whose records are not all removed; format 2
	kindCounters  = 'n' // version, tokens, revision
	kindJob       = 'j' // name → run-once job, with its result
	kindTimeMark  = 'm' // time → revision and token that the shard had reached; format 6
	kindPassed    = 'p' // time for which the shard has had owners
	kindClaimWait = 'q' // token of a claim → how long its successor waited
	kindSession   = 's' // id → session
	kindResult    = 't' // session, seq → result, or several of one entry
	kindClaimant  = 'u' // session, seq → holder of locks or waiter for them
	kindPermits   = 'v' // name → semaphore's total
	kindLockDelay = 'w' // kind of lock, name, token → lock-delay after that grant expired
	kindRecord    = 'x' // key → config record
	kindHistory   = 'y' // revision, number within it → change of a config record
	kindValue     = 'z' // revision, number within it → value that this change wrote; format 2
)

// prefixLen is the length of a generation's prefix: two bytes, shard, replica, generation.
const prefixLen = 2 + 3*8

// maxSuffix bounds what follows a generation's prefix: kind, kind of lock, length, name, number.
const maxSuffix = 1 + 1 + 2 + MaxName + 8

// A generationPrefix is the prefix of all keys of one generation of a replica's data. Exactly one
// generation of a replica is current. Restore fills the next generation and then switches to it.
type generationPrefix [prefixLen]byte

func newGenerationPrefix(shard, replica, generation uint64) generationPrefix {
	g := generationPrefix{KeyPrefix, dataTag}
	binary.BigEndian.PutUint64(g[2:], shard)
	binary.BigEndian.PutUint64(g[10:], replica)
	binary.BigEndian.PutUint64(g[18:], generation)
	return g
}

func (g generationPrefix) generation() uint64 { return binary.BigEndian.Uint64(g[18:]) }

// next returns the prefix of the following generation.
func (g generationPrefix) next() generationPrefix {
	binary.BigEndian.PutUint64(g[18:], g.generation()+1)
	return g
}

// key appends the prefix and a kind to b. All other keys begin this way.
func (g generationPrefix) key(b []byte, kind byte) []byte { return append(append(b, g[:]...), kind) }

// end returns the first key after the generation.
func (g generationPrefix) end() []byte { return Successor(g[:]) }

// idKey appends the key of a record that is found by one number.
func (g generationPrefix) idKey(b []byte, kind byte, n uint64) []byte {
	return binary.BigEndian.AppendUint64(g.key(b, kind), n)
}

// pairKey appends the key of a record that is found by two numbers.
func (g generationPrefix) pairKey(b []byte, kind byte, n, m uint64) []byte {
	return binary.BigEndian.AppendUint64(g.idKey(b, kind, n), m)
}

// namedKey appends the key of a record that is found by a lock and a number. The length comes
// before the name, so that no name is a prefix of another.
func (g generationPrefix) namedKey(b []byte, kind byte, k lockKey, n uint64) []byte {
	b = binary.BigEndian.AppendUint16(append(g.key(b, kind), byte(k.kind)), uint16(len(k.name)))
	return binary.BigEndian.AppendUint64(append(b, k.name...), n)
}

// recordKey appends the key of a config record.
func (g generationPrefix) recordKey(b, key []byte) []byte {
	return append(g.key(b, kindRecord), key...)
}

// ephemeralKey appends the key of the index of records that are attached to a session.
func (g generationPrefix) ephemeralKey(b []byte, session Token, key []byte) []byte {
	return append(g.idKey(b, kindEphemeral, uint64(session)), key...)
}

// ttlKey appends the key of the index of records with a TTL.
func (g generationPrefix) ttlKey(b, key []byte) []byte { return append(g.key(b, kindTTL), key...) }

// changeKey appends the key of a change of a config record.
func (g generationPrefix) changeKey(b []byte, rev Revision, n uint32) []byte {
	return binary.BigEndian.AppendUint32(g.idKey(b, kindHistory, uint64(rev)), n)
}

// valueKey appends the key of a separate value.
func (g generationPrefix) valueKey(b []byte, p historyPos) []byte {
	return binary.BigEndian.AppendUint32(g.idKey(b, kindValue, uint64(p.rev)), p.n)
}

// A historyPos identifies a change in the history. Positions sort like the keys of the changes.
type historyPos struct {
	rev Revision
	n   uint32 // within the revision
}

func (p historyPos) compare(q historyPos) int {
	return cmp.Or(cmp.Compare(p.rev, q.rev), cmp.Compare(p.n, q.n))
}

// pointerKey is the key under which a replica's current generation is stored.
func pointerKey(shard, replica uint64) []byte {
	b := []byte{KeyPrefix, pointerTag}
	b = binary.BigEndian.AppendUint64(b, shard)
	return binary.BigEndian.AppendUint64(b, replica)
}

// Successor is the first key that does not begin with prefix, nil if there is none.
func Successor(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			s := append([]byte(nil), prefix[:i+1]...)
			s[i]++
			return s
		}
	}
	return nil
}

// parseNumbers splits the part of a key after its kind into n numbers.
func parseNumbers(rest []byte, n int) (first, second uint64, err error) {
	if len(rest) != n*8 {
		return 0, 0, fmt.Errorf("%w: key of %d bytes", ErrCorrupt, len(rest))
	}
	first = binary.BigEndian.Uint64(rest)
	if n == 2 {
		second = binary.BigEndian.Uint64(rest[8:])
	}
	return first, second, nil
}

// parseChangeKey splits the part of a change's key after its kind.
func parseChangeKey(rest []byte) (Revision, uint32, error) {
	if len(rest) != 12 {
		return 0, 0, fmt.Errorf("%w: change's key of %d bytes", ErrCorrupt, len(rest))
	}
	return Revision(binary.BigEndian.Uint64(rest)), binary.BigEndian.Uint32(rest[8:]), nil
}

// parseNamedKey splits the part of a key after its kind into a lock's key and a number.
func parseNamedKey(rest []byte) (k lockKey, n uint64, err error) {
	badLength := len(rest) < 1+2+1+8 || len(rest) != 1+2+8+int(binary.BigEndian.Uint16(rest[1:])) || len(rest) > 1+2+MaxName+8
	if badLength || rest[0] > byte(fsmpb.Lock_JOB) {
		return lockKey{}, 0, fmt.Errorf("%w: named key of %d bytes", ErrCorrupt, len(rest))
	}
	split := len(rest) - 8
	return lockKey{fsmpb.Lock_Kind(rest[0]), string(rest[3:split])}, binary.BigEndian.Uint64(rest[split:]), nil
}

// parseName checks the part of a key after its kind, which is all name.
func parseName(rest []byte) (string, error) {
	if len(rest) == 0 || len(rest) > MaxName {
		return "", fmt.Errorf("%w: name of %d bytes", ErrCorrupt, len(rest))
	}
	return string(rest), nil
}
