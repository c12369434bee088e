// Package ownership tests shard ownership: claims, leases, handovers, the callbacks of Own, and clock
// faults. It also tests how calls and HTTP requests reach an owner: retries, relays and forwarding.
package ownership
