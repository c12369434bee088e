// Package replica adapts the state machine of package fsm to dragonboat. A Replica is one shard's
// state on this node. Dragonboat calls it from its apply workers, and it reports the outcome to an
// Observer immediately.
package replica
