// Package backup writes, verifies and restores backups.
//
// A backup holds the jobs and records of each shard in a form that does not depend on how a node
// stores them. It also names the sessions, grants and ephemeral keys, which a restore drops. It has
// no history and no system shard, because neither applies to a new cluster.
//
// # File format
//
// Numbers in frames are big-endian. Each checksum is the CRC-32C of all bytes of the file before
// it, except earlier checksums, so frames cannot be dropped or reordered either.
//
//	file:    magic (8), version (4), checksum (4), header frame, copies, end frame
//	copy:    copy frame, items frames, done frame
//	frame:   kind (1), length (4), payload, checksum (4)
//
// The payloads of header, copy and end frames are JSON. items.go describes the items. A copy
// without its done frame was abandoned because its source failed, and readers skip it.
//
// Files of every released version must stay readable. Raise Version for any change that an older
// reader must not ignore.
//
// # Memory and blocking
//
// Everything is streamed a frame at a time. A running node serves a shard from a Pebble snapshot
// and holds no lock or iterator between frames, so a slow writer costs only disk space.
package backup
