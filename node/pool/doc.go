// Package pool divides work among any number of nodes, in thousands of fenced partitions.
//
// [Open] returns a named pool with a number of partitions. Each key belongs to one partition.
// [Pool.Own] makes a node a worker and runs a function for each partition that it holds, and
// [Pool.Forward] sends HTTP requests to the holder of their key. Any node can be a worker, including
// one with Config.NoReplicas. Several pools may have different workers.
//
// # Guarantees
//
// A partition is a lock, so it has what a lock has: at most one holder at any instant, a fencing
// token, and a loss that the holder notices before the next holder starts. The tokens that guard a
// key only rise. All of this also holds while the number of partitions is doubled.
//
// One worker leads a planner, which assigns the partitions by weight, zone, cap and load. The plan
// only tells workers which locks to request. A wrong or stale plan can delay a partition, but it
// cannot give a key two owners.
//
// An idle pool writes nothing to the log, and neither do load reports.
//
// # Handing over a partition
//
//  1. The planner assigns the partition to another worker, which queues for its lock.
//  2. The holder keeps working until it sees that waiter, for a second at most. In a large change, it
//     keeps working until the next holder's turn instead.
//  3. Entities, if the pool has any, get time to finish their running handlers.
//  4. The holder cancels the callback, admits no more requests, and waits for both for up to
//     Config.DrainTimeout.
//  5. The holder releases the lock, and the same log entry grants it to the waiter.
//
// # Large pools
//
// An idle worker sends a few requests a second, whatever the number of partitions: the renewals of its
// sessions, and long polls. It has three connections to each node with replicas. Gossip and
// registrations cost the square of the number of workers when all start at once, which is the likely
// limit at 1,000 workers. A node tracks at most 4,096 members.
//
// # Storage
//
// A pool's definition, workers and plan are records in the shard n.Shard(name), and its locks are
// spread over all shards. Their names begin with "oarlock/pool/" or "oarlock/pools/". Do not write
// or delete keys with those prefixes. A pool cannot be shrunk or deleted.
package pool
