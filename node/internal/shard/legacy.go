package shard

// This file serves clusters with nodes of release 0.1.0.

// likeFirstRelease reports whether the node simulates release 0.1.0, the only binary that is
// limited to format 1. That release starts no early elections, and its votes report no silence.
func (s *shared) likeFirstRelease() bool { return s.rt.Env.MaxFormat == 1 }
