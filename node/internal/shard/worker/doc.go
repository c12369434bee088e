// Package worker runs the callbacks of Own.
//
// For each call of Own, at most one callback runs per shard. The next one starts only after the
// previous one has returned, even across ownerships. A callback that returned nil does not run
// again under the same token, and one that failed runs again after a backoff. The Registry tells
// handovers and the balancer which callbacks are running.
package worker
