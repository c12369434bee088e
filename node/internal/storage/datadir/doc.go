// Package datadir owns a node's data directory: its locks, node.json, the address book and the
// marker files.
//
// Only one process uses a directory at a time, and each start is a new incarnation. Files are
// replaced by rename and sync, so a crash leaves the old or the new content. State returns only
// what is on disk, which lets a node promise it to its peers. A directory with data but no identity
// is refused, because its replicas would forget their votes.
package datadir
