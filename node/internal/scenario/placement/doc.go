// Package placement tests replica placement: growth, re-replication, rebalancing, draining and
// removal of nodes.
package placement
