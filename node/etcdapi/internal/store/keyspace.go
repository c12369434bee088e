package store

import (
	"encoding/binary"
	"net/url"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
)

// leaseBytes is the size of the lease ID that precedes each value.
const leaseBytes = 8

// NeverCompacted is the compacted revision of a new keyspace.
const NeverCompacted = -1

// A Keyspace says where the records of one keyspace are.
type Keyspace struct {
	Name  string
	Shard *node.Shard
	// Prefixes of all records, and of each kind of record.
	Root, Keys, Leases, Deletions string
	// Compacted is the key of the compacted revision.
	Compacted string
}

// New returns the keyspace with the given name, which also selects the shard.
func New(n *node.Node, name string) *Keyspace {
	root := "oarlock/etcd/" + url.PathEscape(name) + "/"
	return &Keyspace{
		Name: name, Shard: n.Shard(name),
		Root: root, Keys: root + "k/", Leases: root + "l/", Deletions: root + "d/", Compacted: root + "compacted",
	}
}

// LeaseKey returns the key of a lease's record.
func (k *Keyspace) LeaseKey(id int64) string { return k.Leases + strconv.FormatInt(id, 10) }

// KeyValue converts the record of a key. A record that was listed without its value has no lease.
func (k *Keyspace) KeyValue(r node.Record) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{
		Key: []byte(r.Key[len(k.Keys):]), Value: r.Value[min(leaseBytes, len(r.Value)):], Lease: LeaseOf(r.Value),
		CreateRevision: int64(r.Create), ModRevision: int64(r.Mod), Version: r.Version,
	}
}

// LeaseOf returns the lease in the stored value of a key, or zero.
func LeaseOf(stored []byte) int64 {
	if len(stored) < leaseBytes {
		return 0
	}
	return int64(binary.BigEndian.Uint64(stored))
}

func encodeValue(lease int64, value []byte) []byte {
	stored := make([]byte, 0, leaseBytes+len(value))
	stored = binary.BigEndian.AppendUint64(stored, uint64(lease))
	return append(stored, value...)
}

// PutNumber returns an operation that stores a decimal number.
func PutNumber(key string, number int64) node.Op {
	return node.PutOp(key, strconv.AppendInt(nil, number, 10), nil)
}

// A Span is the records with From <= key < To.
type Span struct{ From, To string }

// Point returns the span of one record.
func Point(key string) Span { return Span{key, key + "\x00"} }

// Span returns the records of a key and a range end in etcd's notation.
func (k *Keyspace) Span(key, end []byte) Span {
	from := k.Keys + string(key)
	switch string(end) {
	case "":
		return Point(from)
	case "\x00":
		return Span{from, strings.TrimSuffix(k.Keys, "/") + "0"} // '0' follows '/'.
	}
	return Span{from, max(from, k.Keys+string(end))}
}

// Contains reports whether the key is in the span.
func (s Span) Contains(key string) bool { return s.From <= key && key < s.To }

// Overlaps reports whether the spans may have a key in common.
func (s Span) Overlaps(other Span) bool { return s.From < other.To && other.From < s.To }

// Prefix returns a prefix that all keys of the span share.
func (s Span) Prefix() string {
	n := 0
	for n < len(s.From) && n < len(s.To) && s.From[n] == s.To[n] {
		n++
	}
	if n < len(s.From) && n == len(s.To)-1 && s.From[n]+1 == s.To[n] {
		n++ // To is the first key after this longer prefix.
	}
	return s.From[:min(n, fsm.MaxKey)] // etcd accepts a range of any length, but Shard.Watch does not.
}
