// Package etcdapi serves etcd's v3 API from an oarlock cluster. It is experimental, and not a drop-in
// replacement for etcd. README.md has the limits and the main differences.
//
// Call [Serve] on every node. A Go service then uses [Server.Client] instead of clientv3.New, and
// other programs connect to [Server.Listen]:
//
//	server, err := etcdapi.Serve(n, "billing")
//	client, err := server.Client()
//	addr, err := server.Listen("127.0.0.1:2379", nil)
//
// A keyspace is what clients see as one etcd cluster. It is stored in one shard, apart from other
// keyspaces and all other records. Its requests are linearizable unless they ask for less.
//
// The records of a keyspace begin with "oarlock/etcd/NAME/". Change them only through etcd's API. For
// the placement of shards, Serve counts as a call of node.Node.Own. The metrics show writes and
// leases as calls of the methods "oarlock/etcd/NAME/...".
//
// Until a node has reached the shard's owner after its start, gRPC clients use their other endpoints.
// Requests over HTTP and from the same process wait, and then time out. Only /health answers.
//
// A watch of clientv3 stops the virtual time of package nodetest, so test watches and package
// concurrency on real nodes.
//
// # Further differences from etcd
//
//   - A request beyond a limit changes nothing. Its error has the code InvalidArgument, begins with
//     "etcdserver: request is too large", and names the limit. A request that also exceeds etcd's
//     defaults of 1.5 MiB or 128 operations gets exactly etcd's error. Past the limits of concurrent
//     calls and watches, the error is "too many requests".
//   - Leases, Compact and the shard's other records take revisions too.
//   - Reads and watches see the steps of a large deletion. The next owner finishes a deletion that
//     has begun.
//   - Reading an old revision of a key that has changed since scans all later changes of the shard.
//     So can reading a range, after a restart or many deletions.
//   - etcd accepts a put and a deletion of one key in a transaction if the deletion is nested or has
//     no upper bound. Here that fails with "duplicate key".
//   - Revision filters in a transaction may see an earlier put of that transaction at a lower
//     revision than it gets.
//   - After a change of owners, leases end only once the new owner has scanned the keyspace.
//   - During a handover, reads, watches and renewals continue. Other requests wait until the shard's
//     callbacks of Own have returned.
//   - Creating a watch, or requesting progress, needs a quorum. A response has one revision, which is
//     also in its header. Periodic progress comes every 5 s instead of 10 minutes.
//   - A slow watcher keeps about 1 MiB, or its current revisions if those are larger. It ends as
//     compacted once it falls behind the history.
//   - Serializable reads need a quorum on a node without a replica, or while the replica is behind a
//     response of its node.
//   - require-leader fails requests and streams once the owner has not answered for 3 s.
//   - MemberList lists the nodes that serve the keyspace and have been in contact with this node
//     since its start. A linearizable request, such as that of Sync, needs a quorum. If no node has a
//     listener, the in-process client sees the URL "in-process" for its own node.
//   - In Status, the leader is the shard's owner, the version is 3.7.0, and the Raft term is always
//     1. The sizes are those of the whole node.
//   - On a full disk, puts fail with "database space exceeded" until there is room. There are no
//     alarms.
package etcdapi
