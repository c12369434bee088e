// Package ownership tests shard ownership: claims, leases, handovers, the callbacks of Own, and
// clock faults.
package ownership
