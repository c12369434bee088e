// Package admission keeps a node working at its capacity when its callers ask for more. Without
// it, every call would begin, and the cluster would spend its time on calls that are about to expire.
//
// A [Queue] lets a limited amount of work run, and makes the other calls wait before they have cost
// anything. Its window sets the limit from the measured delay. Calls that depend on the same shard
// or key share a lane, in which they wait in order. Each lane is entitled to an equal part of the
// limit, so a lane that is hot or stuck cannot hold up the others.
//
// A lane's forecast decides which calls are refused. It counts only the time during which calls
// succeed, so a failover or a pause is no overload. A lane is in one of three states:
//
//   - Normal. A newcomer is refused only if it would miss its deadline at a pace that was measured
//     for a fifth of its timeout. A burst that arrives at once is therefore never refused.
//   - Strained, after a call has missed its deadline for any reason, or while many callers cancel.
//     Calls that have used half of their time let the others pass.
//   - Overloaded, after a refusal, or after a call has expired in a lane that kept moving. Newcomers
//     are also refused if they would wait for more than a fifth of their time.
//
// A state applies only to calls with a similar or shorter timeout than the call that caused it, and
// ends after ten such timeouts. An overload also ends once the lane is empty and the refusals have
// stopped. RequestTimeout counts as a deadline where it applies. Calls without any deadline are never
// refused, and calls with the mark of base.InBackground neither wait nor are refused.
//
// In a flood, so many calls arrive that their goroutines alone use up the processors. The queue then
// refuses nearly all calls that would have to wait, whatever the forecasts say.
//
// [Updates] and [Waiters] apply a Queue to contended records and locks.
package admission
