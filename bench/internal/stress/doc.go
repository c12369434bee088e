// Package stress runs loads that are heavy but allowed, and measures what they cost others.
//
// Each scenario gets a new cluster of five processes at the default settings, except for
// HistoryBytes: three with replicas and two clients without.
//
// The load goes to one shard, usually from the process that owns it. Meanwhile a bystander on a
// client holds a lock in an unrelated shard and writes to that shard every 10 ms. The unrelated
// shard has the same owner, unless the scenario kills that owner.
//
// A row shows the load's rate, the bystander's worst latency, the ownership leases that expired,
// the sessions that were lost, and the peak memory of the largest process, which includes the load
// generator. All but the rate also cover the preparation of the load.
//
// # Scenarios
//
//   - watches: 32 writers to one prefix, with and without 10,000 watches of it on the same node, in
//     five alternating rounds.
//   - ephemeral: a session with 100,000 ephemeral records ends beside a writer and a watch.
//   - sessions: the clients hold 100,000 sessions, and the shard's owner is killed.
//   - history: one record of 512 KiB is rewritten 600 times, with HistoryBytes of 64 MiB.
//   - list: 200,000 records are listed before and after 50,000 of them change, at one revision.
//   - catch-up: a node misses 800 values of 256 KiB in 15 shards, and then catches up while such
//     values are written at 2 MiB/s.
//   - puts: 512 writers put 1 KiB each for 20 s.
//   - restarts: a node shuts down and starts again every 5 s.
//   - partition: a client that holds a lock and a watch is partitioned from all replicas, but not
//     from the other client.
//   - overload: 2,000 callers put 512 KiB at once, so most wait for room among the pending writes.
//
// The other scenarios run an operation at its usual size and at ten times that size, and compare
// the time per item. A ratio near 1 means that the cost grows like the work.
//
//   - delete-prefix: DeletePrefix of 10,000 and 100,000 records.
//   - transactions: 64 callers, with 12 and 120 puts in each transaction.
//   - lock-queue: 1,000 and 10,000 callers on a client wait for one lock, and each gets it once.
//   - session-locks: a client closes a session with 10,000 and 100,000 locks.
//   - jobs: 2,000 and 20,000 jobs run once.
//   - ttl: 10,000 and 100,000 records expire within the same second.
//   - snapshots: a restarted node receives a state of 20,000 and 200,000 records.
package stress
