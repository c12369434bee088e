// Package raft runs this node's Raft groups on dragonboat. It hides most of dragonboat's types, and
// its panics, from the rest of the node. Every call passes a gate that is drained before the host
// is closed.
package raft
