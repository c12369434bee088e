// Package owner holds the decisions of a shard's owner: when a leader is confirmed, how long it
// waits before it claims, when a claim makes it the owner, how long its lease is valid, and when a
// session is renewed in memory, renewed through the log, checkpointed or expired.
//
// The package is pure. It uses no clock, network or goroutine. Times are passed as arguments, and
// are durations since the machine's boot on a clock that keeps running during suspend. The node
// calls these functions with real times, and the model checker calls them with small numbers. The
// rules were derived with the model checker, so check any change with it. The rules that are
// enforced when an entry is applied are in package fsm.
package owner
