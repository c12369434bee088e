package raftlog

import (
	"encoding/binary"

	"github.com/lni/dragonboat/v4/raftio"
)

// KeyPrefix is the first byte of every key that this package writes. Other users of the database
// must avoid it.
const KeyPrefix = 'l'

// The kinds of records of a replica: the byte after its prefix.
const (
	kindBootstrap = 'b' // how the replica was created; every replica has one
	kindEntry     = 'e' // index → entry
	kindSnapshot  = 'n' // the newest snapshot
	kindState     = 's' // term, vote and commit index
)

const (
	prefixLen = 1 + 2*8 // KeyPrefix, shard, replica
	entryLen  = prefixLen + 1 + 8
)

// A prefix begins all keys of one replica.
type prefix [prefixLen]byte

func prefixOf(id raftio.NodeInfo) (p prefix) {
	p[0] = KeyPrefix
	binary.BigEndian.PutUint64(p[1:], id.ShardID)
	binary.BigEndian.PutUint64(p[9:], id.ReplicaID)
	return p
}

func (p prefix) id() raftio.NodeInfo {
	return raftio.NodeInfo{ShardID: binary.BigEndian.Uint64(p[1:]), ReplicaID: binary.BigEndian.Uint64(p[9:])}
}

// record is the key of the replica's only record of a kind.
func (p prefix) record(kind byte) []byte { return append(p[:], kind) }

// entry is the key of the entry at index.
func (p prefix) entry(index uint64) []byte { return p.putEntry(make([]byte, entryLen), index) }

// putEntry writes the key of the entry at index into b.
func (p prefix) putEntry(b []byte, index uint64) []byte {
	copy(b, p[:])
	b[prefixLen] = kindEntry
	binary.BigEndian.PutUint64(b[prefixLen+1:], index)
	return b
}

// end is the first key after those of the replica.
func (p prefix) end() []byte {
	for i := len(p) - 1; ; i-- { // KeyPrefix is not 0xff
		p[i]++
		if p[i] != 0 {
			return p[:i+1]
		}
	}
}

// indexOf is the index in an entry's key.
func indexOf(key []byte) uint64 { return binary.BigEndian.Uint64(key[prefixLen+1:]) }

// Splits returns the keys that enclose a replica's entries; see fsm.Splits.
func Splits(shard, replica uint64) [][]byte {
	p := prefixOf(raftio.NodeInfo{ShardID: shard, ReplicaID: replica})
	return [][]byte{p.record(kindEntry), p.record(kindEntry + 1)}
}
