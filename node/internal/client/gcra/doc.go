// Package gcra implements the generic cell rate algorithm, and a bounded table of its buckets.
//
// The package is pure: callers pass the time and do the locking. The arithmetic is exact, so a rate
// does not drift even if a token takes a fraction of a nanosecond.
package gcra
