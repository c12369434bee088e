// Package sweep does recurring work for each key of a list, such as billing each customer once a minute.
// The owner of each shard visits the shard's keys. Nothing is stored for each key, so the list may be a table
// with millions of rows. If each key needs a goroutine of its own, use package node/task. If a missed round
// must be made up, use package node/cron.
//
// A round finishes only once each listed key has succeeded, or is reported as failing by node.Node.Health.
// That holds through outages, crashes and rollouts. [Loop.Run] has the whole contract, and docs/sharding.md has
// a sample for SQL.
package sweep

// How the types fit together:
//
//   - A worker is one call of Run. It has the node's callers, which are the goroutines that call the user's
//     functions, the clock, and the latest result of Keys.
//   - A run is the loop under one hold. Its goroutine lists keys, gives them to the callers, and notes the results.
//   - A run's pending keys are those that it has started and that have not succeeded. Together with the last
//     started key, they are all that the next holder needs. A round's listing never waits for a pending key, so a
//     slow key delays no other. Only the round's finish does.
//   - A run's evidence tells bad keys from an outage or a broken node, which must stop the round. See evidence.go.
