// Package departure decides when a node may stop without taking a quorum away, and when a new node
// lets an old node stop.
//
// A stopping node first changes its own phase and then asks its peers for theirs. Of two nodes that
// stop together, at least one therefore knows of the other. Nodes that cannot go at once take
// tickets, as in Lamport's bakery algorithm. A node may go if each of its shards has a quorum of
// nodes that stay or that come later in the order. Meanwhile the planner moves the replicas of the
// other shards to nodes that stay.
//
// The order needs no quorum and stores nothing. It protects availability and the data of ephemeral
// nodes. No lease or session depends on it.
package departure
