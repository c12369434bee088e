// Package store maps etcd's data model to the records of one shard.
//
// A [Keyspace] names the records. A [Snapshot] reads them at one revision, which is also the
// revision that clients see. A [Plan] evaluates a transaction against a snapshot, and yields the
// response together with the operations that would make it true. Package owner commits them.
//
// All records of a keyspace begin with "oarlock/etcd/NAME/". The rest is stored, and never changes:
//
//	k/KEY      the ID of the key's lease in 8 bytes, and the value
//	l/ID       the TTL of a lease in seconds; 0 while a revocation deletes its keys
//	d/RANDOM   a DeleteRangeRequest that is partly done
//	compacted  the revision of the last Compact, or -1
package store
