// Package admission keeps a node working at its capacity when its callers ask for more. A [Queue] makes
// calls wait before they have cost anything, and refuses only calls that would miss their deadlines.
// Calls without a deadline are refused only because of [Call.MaxWait] or an entity's limit on calls.
// Calls marked by base.InBackground never even wait.
//
// Calls that depend on the same shard or key share a lane. They wait in order, but those with earlier
// deadlines get every other turn, and late calls come last, newest first. A call that continues admitted
// work begins at once, and so does a quiet key's call while the processors are idle (Queue.enqueue). Any
// other call begins once three rules agree, which Queue.hasRoomLocked combines:
//
//   - The window (window.go) protects the node's processors and memory. It grows quickly while calls
//     wait beside idle processors. Each lane is entitled to an equal part.
//   - The backlog (judge.go) protects a lane's deadlines. It rests on the samples of sample.go, and on
//     the evidence of backlog.go.
//   - A lane runs no more than its owner finishes within one attempt (judge.go).
//
// For the backlog rule, a lane is in one of these states:
//
//   - Normal. The rule holds nothing back, however long the calls take.
//   - Backed up, once delay and backlog have risen together toward a miss, or most calls have failed.
//     A call that would miss is late. A shard gets only what it finishes in half a timeout.
//   - Limited, during and after an overload, or once most calls have failed behind late answers. The
//     lane runs only what it finishes in its target delay.
//   - Overloaded, once a call has waited for a fifth of its timeout in a lane that has more work than fits
//     into a timeout, or has expired in a moving lane. The lane is limited, and also refuses the newcomers
//     that would wait for an eighth of their time (forecast.go).
//
// Each state is a [miss]. It applies only to calls that are about as impatient as the call that caused
// it, and ends after ten of that call's timeouts, or with an idle lane. If many callers keep cancelling,
// their patience counts as the timeout. A failover is no overload, because nothing moves. The overload of
// a hot key spares the other keys (keys.go).
//
// In a flood (flood.go), the newcomers alone use up the processors, and nearly all that would wait are refused.
// [Updates] and [Waiters] apply a Queue to contended records and locks.
//
// The rules are tuned together. Check any change with the sweeps (OARLOCK_NIGHTLY=1 runs more seeds), the
// scenarios TestOverload_, TestDeadlines_ and TestNeighbours_, and "go run ./bench -overload". Only that
// benchmark has busy processors, which virtual time cannot cause.
package admission
