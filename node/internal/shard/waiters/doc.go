// Package waiters answers an owner's long polls: for a queued lock, for a change of leader, and for
// grant notices, which tell a holder that its grant was ended or should be given up. It also makes
// updates wait for a node that keeps losing the race for a record; see Turns.
//
// The table decides nothing. A wake-up only means that the state machine should be read again, so a
// new owner starts with an empty table and loses nothing. The table also remembers which grants
// their holders acknowledged, because a lock-delay must not follow a grant that was never used.
//
// A deposed owner whose clock has stood still may still be asked. The table does not answer for holders
// and waiters that are newer than its state. If it reported them as gone, their node would never release
// them.
package waiters
