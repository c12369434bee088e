// Package cluster tests bootstrap, node identity, addresses, restarts and rolling upgrades.
package cluster
