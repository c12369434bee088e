// Peers runs the workloads of the bench command against oarlock and its alternatives, in turn:
//
//	cd bench/peers && go run .         5 to 8 minutes, once compiled
//	cd bench/peers && go run . -full   under 90 minutes
//
// The documentation of bench describes the method. Each system has one file here with its settings,
// which the report prints. All systems get the same sizes, clients, processes and disk. Each uses
// its own defaults and client, and nothing may make it slower than it is for its users. ZooKeeper
// and Redis are skipped, with a message, unless the Debian packages zookeeper and redis-server are
// installed.
//
// This is a separate module, so that these systems do not become dependencies of oarlock.
// go-metrics is pinned to 0.5.4, because raft-boltdb does not compile with the release that
// memberlist requires.
package main
