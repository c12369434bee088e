// Package expiry has the timers of a shard's owner: session expiry, MaxHold and lock-delay, record
// TTLs, job retention and history trimming. It also has the promises with which each voter keeps
// sessions alive.
//
// The state machine has no clock. The owner measures time on its clock since boot and turns what is
// due into log entries. Every deadline is a lower bound: a new owner may end something late, never
// early. The rules for sessions are in package owner, where the model checker tests them.
//
// Records, jobs and the history each have a loop that ends what is due. A timeMarker logs the passing
// of time for all three, so that their timers continue under the next owner.
//
// Every replica has Promises, which answers renewals, and Outages. The owner's sessionTracker asks the
// voters about sessions that it has not heard, collects their answers in a silencePoll, and acts on each
// session's silenceState. To recall a session is to take it back from the voters, so that only the
// owner's deadline counts.
//
// Work per step is bounded, and no mutex that a renewal needs is held while waiting for the state
// machine.
//
// Two costs limit the size of a shard. If a replica's move holds up the voters for half a TTL, each
// session must be renewed through the log, which allows about 100,000 sessions with a short TTL. And
// the end of a session frees all of its locks in one step, which takes about a second for 100,000
// locks. A longer step can cost the shard its lease.
package expiry
