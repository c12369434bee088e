// Package routing tests how calls and HTTP requests reach a shard's owner: retries, relays, batches
// and forwarding.
package routing
