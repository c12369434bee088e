// Package mesh keeps the replicas of one CRDT in step, over node.Node.Ask.
//
// A replica greets each member once. A member that has not opened the value is then left alone,
// because it sends its own greeting when it opens the value.
//
// A replica pushes its own writes straight to every other replica. It also compares checksums with
// one neighbour at a time, and pulls the logs in which the neighbour is ahead. This repair spreads
// the writes of a replica that has crashed or cannot reach everyone.
//
// Gossip supplies the members, but a member that gossip reports as failed is still tried. Gossip may
// need 15 seconds to notice that a partition has healed.
package mesh
