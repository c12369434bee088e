// Package node is an embedded coordination library for Go services. It provides leader election,
// distributed locks and semaphores with fencing tokens, sharding of work across processes, run-once
// jobs, and a replicated key-value store for configuration. It runs inside the service's own
// processes, so there is no separate server to operate.
//
// Most services begin with two packages that build on this one.
// [github.com/oarlock/oarlock/node/sweep.Loop] does recurring work for each key of a list, such as
// each customer, on one node at a time. For work that is not a list, use [Node.Own].
// [github.com/oarlock/oarlock/node/app] opens the node from flags, serves HTTP and shuts down in order.
//
// Each process opens one [Node]. Nodes discover each other by gossip, form a Raft group for each
// shard, and store the shard's state on their disks. A shard has at most one owner at any instant.
// Only the owner changes the shard and serves linearizable reads, and every write is stamped with
// the owner's token. Watches and [Shard.Stale] reads may be served by any replica.
//
// The package is not a database or a queue. Nor can it close the window between checking a lock and
// acting on an external system: a process can be paused at any instant for any length of time. The
// resource that a [Hold] protects must therefore check the [Token] that accompanies each write.
//
// Everything in this package is safe for concurrent use.
//
// # A first program
//
// This program forms a cluster of one node, takes a lock, and writes under the lock's token. A
// service runs three or more nodes, which find each other through [Config.Join].
//
//	func main() {
//		if err := run(context.Background()); err != nil {
//			log.Fatal(err)
//		}
//	}
//
//	func run(ctx context.Context) error {
//		n, err := node.Open(ctx, node.Config{Name: "a", Dir: "data", Bind: "127.0.0.1:7401", Bootstrap: 1})
//		if err != nil {
//			return err
//		}
//		defer n.Shutdown(ctx)
//
//		lock, err := n.Shard("report").Lock(ctx, "report", nil)
//		if err != nil {
//			return err
//		}
//		defer lock.Unlock(ctx)
//		_, err = lock.Shard().Put(ctx, "report", []byte("done"), nil)
//		return err
//	}
//
// # Where to begin
//
//   - Recurring work for each key of a list: [github.com/oarlock/oarlock/node/sweep.Loop]
//   - Sharding other work: [Node.Own], [Node.Forward], [Node.WatchOwners]
//   - Distributed locks: [Shard.Lock], [Shard.Semaphore], [Shard.Session] with [Shard.In]
//   - Stuck locks: [Shard.Locks], [Shard.ForceRelease]
//   - Leader election: [Shard.Lead], [Shard.Observe]
//   - Run-once jobs: [Shard.RunOnce], [Shard.Jobs]
//   - Configuration: [Shard.Put], [Shard.Txn], [Shard.Watch], [Typed]
//   - Fenced writes: [Ownership.Shard], [Lock.Shard], [Shard.Guarded]
//   - Operations: [Node.Status], [Node.Drain], [Node.Remove], [ForgetPlan]
//
// # Other packages
//
//   - [github.com/oarlock/oarlock/node/sweep]: recurring work for each key of a list
//   - [github.com/oarlock/oarlock/node/task]: a goroutine for each key of a changing set
//   - [github.com/oarlock/oarlock/node/cron]: scheduled work
//   - [github.com/oarlock/oarlock/node/pool]: many partitions, balanced over any nodes
//   - [github.com/oarlock/oarlock/node/call]: typed calls to the owner of a key
//   - [github.com/oarlock/oarlock/node/limit]: rate limits across all nodes
//   - [github.com/oarlock/oarlock/node/entity]: state, alarms and messages for each key
//   - [github.com/oarlock/oarlock/node/discovery]: service registration and lookup
//   - [github.com/oarlock/oarlock/node/barrier]: processes that wait for each other
//   - [github.com/oarlock/oarlock/node/crdt]: counters and sets that work without a quorum
//   - [github.com/oarlock/oarlock/node/ids]: integers that are unique in the cluster
//   - [github.com/oarlock/oarlock/node/admin]: an API and a dashboard for operators
//   - [github.com/oarlock/oarlock/node/metrics]: Prometheus metrics
//   - [github.com/oarlock/oarlock/node/nodetest]: clusters with injected faults, for tests
//   - [github.com/oarlock/oarlock/node/fence]: checks of fencing tokens at a resource
//
// # Blocking and deadlines
//
// A call blocks until it is answered or its context ends. A context without a deadline gets
// [Config.RequestTimeout]. The exceptions are Lock, RLock, LockAll, Semaphore, Campaign, Lead,
// RunOnce, Ready, Drain, DrainNode, HandOver, Backup, PlanRecovery and Recover. They can wait
// indefinitely, even while no quorum can be reached, so give them a deadline. Health and
// CheckStartup have limits of their own.
//
// A deadline on [Shard.Lead] or [Shard.RunOnce] also cancels fn, which receives the same context.
// Work that takes longer than the deadline is then restarted forever. To limit only the wait,
// cancel the context from a [time.AfterFunc] that fn stops when it begins.
//
// Never exit a process because [Node.Ready] failed. Other nodes may be waiting for it, and
// processes that exit and are restarted with growing delays never run at the same time.
//
// Watch, Observe and Live run for as long as their context lasts. They too wait for a cluster and a
// quorum, so a service can open them before the node is ready. A Watch needs [WatchOptions.Initial] or
// [WatchOptions.From] for that.
//
// # Your functions
//
// The library logs the errors of the functions that you give it, and retries most of them.
// docs/deploying.md has a table. These are the rarer rules:
//
//   - A panic is an error, and is logged with its stack at level Error. After a panic in Own, a pool or
//     Lead, [Node.Health] warns until the process restarts, because a mutex may still be locked. To end
//     the process, call os.Exit.
//   - A panic in RunOnce reaches its caller. A panic in [Config.Discover] or in the Check of package
//     discovery ends the process, which halts a broken rollout.
//   - A nil pointer in an error variable is an ordinary error.
//   - A function that returns nil after its context has ended may have skipped work. That result is
//     therefore an error for a loop, a schedule, Set.Sync, RunOnce and Discover. Outside a loop, a
//     function that has never used its context still succeeds.
//   - A function hangs if it does not return after its context has ended. Most hangs are reported 2 s
//     after a deadline, or [Config.DrainTimeout] after a cancellation.
//   - Failing work moves only to a node with room, and a shard only to a node with its replica. If your
//     processes have a limit, such as their connections, leave room for your largest partitions.
//
// Health also warns of work that does not run:
//
//   - Shards have had no callback for a minute. See OarlockShardsUnattended in docs/runbooks.md.
//   - For ten minutes, only some workers have called Own with a name. Give each role a pool instead.
//   - Workers outnumber the shards by two or more. Run fewer workers, or use a pool. If a rollout's
//     surge is the cause, set [Config.Release].
//   - A callback has waited five minutes for one holder of a lock, with a context that derives from its
//     own. Free the lock, and set [LockOptions.Wait].
//   - Work has ended at its context's deadline in the last five minutes.
//   - A schedule falls behind. Set its MaxCatchUp.
//   - For five minutes, processes have used one name with different schedules, or a scheduled loop with
//     different pools.
//
// # What to do after an error
//
// An error from a write means that the write was not done, unless the error matches [ErrUnknown].
//
//   - The write may have been done, whatever else the error matches, so test for this first:
//     [ErrUnknown]
//   - Not done; try again later: [ErrNoQuorum], [ErrHeld], [ErrNoSpace]
//   - Not done; read again and decide: [ErrConflict], [ErrNotFound]
//   - Stop the work and acquire again: [ErrLost], [ErrFenced], [ErrHandedOver]
//   - Do not repeat the call unchanged: [ErrInvalid], [ErrTooLarge], [ErrBadValue],
//     [ErrForeignCluster]
//   - The node has stopped, and [Node.Err] says why: [ErrClosed]
package node
