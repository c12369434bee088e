// Package membership tracks which nodes exist, their addresses and tags, and which of them seem to
// be down. It wraps the gossip library memberlist, and runs over a transport.Transport that it
// shares with the rest of the node.
//
// This package implements package node. Any release may change it. Applications use package
// node, where node.MemberState is an alias of [State].
//
// # Gossip decides nothing
//
// The information in this package is late, possibly wrong, and different on each node. A member
// that is Failed here may be alive behind a broken cable. A member is marked Failed only after this
// node also got no answer from it, but even that proves nothing. So nothing may be granted, moved
// or ended because of gossip; only a shard's log does that. Use gossip to find addresses, to inform
// operators, and for hints that are checked elsewhere.
//
// # Identity
//
// A member is identified by its ID, a UUID stored on its disk, and never by its address. Gossip
// runs on IDs alone, and each message goes to the address in the member's newest record. So a
// member may restart at another address, and all members may do so at once, in any order. Records
// are ordered by incarnation, and then by a revision that Update raises. An older record never
// replaces a newer one, whatever stale gossip still circulates.
//
// Two processes with the same ID and incarnation mean that a directory was copied. Each node keeps
// the first process that it heard of and never shows the other. A process that hears of its
// duplicate, as the later one does at once, is notified through [Config.OnConflict].
// [Membership.Admit] applies the same rule to processes that introduce themselves outside gossip.
//
// # Finding other nodes
//
// [Config.Join], [Config.Peers] and the last addresses of failed members are retried for as long as
// the node runs. While the node is alone they are tried every second, with growing pauses for
// Peers, and otherwise every 15 seconds. So a partition of any length heals once the network does.
// [Config.Redial] can spare the failed members that are not expected back.
//
// A join through Config.Join reaches whichever node is at the address. Otherwise a member that lost
// its disk and knows no peers would wait for enough others like it to bootstrap a second cluster.
// All other messages name the cluster that they are meant for, and other nodes ignore them. The
// address of a departed node may by now belong to another cluster, or to a node that is about to
// bootstrap one.
//
// # Ordering and blocking
//
// Members, Member, Addr and Self return copies of the state at one instant, and never block on the
// network. Watch delivers the latest state of each member. It skips states that were superseded
// while the reader was busy, and members change independently of each other. A slow reader never
// delays gossip or another reader.
//
// # Trust
//
// Anyone who can use the transport is trusted, and can lie about other members. A transport from
// package secure admits only the holders of the cluster's credentials. Config.ClusterName separates
// clusters that can reach each other.
//
// Incoming data is bounded and checked before memberlist sees it: the type and the announced sizes
// of a message, the fields of a record, the number of members, and the size and the number of
// streams. Compressed messages are refused. A record that cannot be read, or that a later version
// wrote, is logged once and never shown.
package membership
