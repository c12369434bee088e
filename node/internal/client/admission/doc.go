// Package admission keeps a node working at its capacity when its callers ask for more. A [Queue] makes
// calls wait before they have cost anything, and refuses only calls that would miss their deadlines.
//
// The window protects the node. It grows quickly while calls wait beside idle processors.
// While they are busy, it allows the policy's limit, or twice what the calls need without queueing.
// Calls that depend on the same shard or key share a lane, which is entitled to an equal part. They wait
// in order, but those with earlier deadlines get every other turn, and late calls come last, newest first.
//
// The backlog protects a lane's deadlines. A lane is in one of three states:
//
//   - Normal. Only the window limits the lane, however long its calls take.
//   - Backed up, once delay and backlog have risen together toward a miss, or most calls have failed.
//     A call that would miss is late. A shard gets only what it finishes in half a timeout.
//   - Overloaded, once a call has waited for a fifth of its timeout in a lane that has more work than fits
//     into a timeout, or has expired in a moving lane. Newcomers that would wait for an eighth of their
//     time are refused. From then on, and for as long as calls wait, the lane is limited to what it
//     finishes in its target delay. That limit also covers timeouts that are up to nine times as long.
//
// A state applies only to timeouts up to 8/7 of the timeout that caused it, and ends after ten such
// timeouts, or with an idle lane. After any miss, calls that have used half of their time are late. If many
// callers cancel, their patience counts as the timeout. A failover is no overload, because nothing moves.
// Calls without a deadline are never refused, and calls marked by base.InBackground never even wait.
//
// In a flood, the newcomers alone use up the processors, and nearly all that would wait are refused.
// [Updates] and [Waiters] apply a Queue to contended records and locks.
package admission
