// Package query reads a shard's state machine into the pages that nodes send each other: records,
// their history, and jobs.
//
// The functions wait for nothing and check no lease. The caller decides whether the result may be
// served: an owner checks its lease after the read, and a stale read checks the replica's age. A
// nil page means that the state could not be read.
package query
