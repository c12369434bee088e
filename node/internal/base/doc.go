// Package base has what all parts of a node share: the errors, the settings, the counters and the
// Runtime.
//
// The Runtime replaces a pointer to the node. A part can start goroutines, log, count and fail the
// node through it, but cannot reach another part. The first failure wins, and the node stops only
// once.
//
// Every error of a write says either that the write was not applied or, as ErrUnknown, that it may
// have been. ContextError and CheckResult keep that distinction.
package base
