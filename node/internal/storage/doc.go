// Package storage stands between Pebble and the file system. It turns a disk failure into an error
// instead of the end of the process, detects lost data, and times disk operations.
//
// These invariants hold:
//
//   - The first failure of a store is final. Guard.Do returns it, so no later write is
//     acknowledged, and the files stay as a crash would have left them.
//   - The sync journal never claims more than is durable. CheckSynced reports a log or manifest
//     that has less than the journal claims.
//   - Asking how long a disk operation has been running never waits for the disk.
package storage
