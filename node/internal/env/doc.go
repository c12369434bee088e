// Package env provides a node's environment: the clock, the network and the file systems.
// Production code uses System. Package nodetest substitutes in-memory versions and virtual time
// through the context passed to node.Open.
package env
