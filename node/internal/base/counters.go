package base

import "sync/atomic"

// Counters are the counters behind node.Stats, which documents them.
type Counters struct {
	Proposals, Operations, Entries                  atomic.Uint64
	LeasesExpired, ClaimsFailed, LeadershipsGivenUp atomic.Uint64
	RequestsSent, RequestsServed                    atomic.Uint64
	Retries, Wakeups                                atomic.Uint64
	JobsForgotten, DiskStalls                       atomic.Uint64
	Sessions                                        SessionCounters
}

// SessionCounters are the counters behind node.SessionStats.
type SessionCounters struct {
	Sent, Failed, Lost, HoldsLost atomic.Uint64
	InMemory, Logged              atomic.Uint64
	Checkpoints, Checkpointed     atomic.Uint64
	Expiries, Expired             atomic.Uint64
}
