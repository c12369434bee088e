// Package shard runs this node's replicas and turns a Raft leader into the owner of its shard.
//
// A Set has a Local for every shard. A Local may have a Replica, and a Replica that leads claims an
// Ownership. These invariants hold:
//
//   - An ownership serves only while its lease is valid. An ended ownership never resumes.
//   - Every batch of operations carries the ownership's token, and replicas reject any other.
//   - A new owner waits for the previous lease, unless that lease was released, belonged to this
//     process, or belonged to a dead incarnation of this node in a shard with one replica.
//   - An idle group sleeps only while every voter answers its owner's roll calls.
//   - A handover drains the callbacks and ends the lease before it proposes the release.
//
// A release notice tells a successor that an ownership has ended, without a log entry. It is unrelated
// to the grant notices of package waiters, which go to the holders of locks.
//
// Every such decision is made by package owner or by the rules in fsm, which the model checker
// tests. The layers above are reached only through Feed, Workers, Duty and Volatile.
package shard
