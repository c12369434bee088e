// Package etcdapi serves etcd's v3 API from an oarlock cluster. It is experimental, and not a drop-in
// replacement for etcd. docs/etcd.md lists the differences.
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
package etcdapi
