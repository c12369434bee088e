// Package recovery tests clusters in which shards have lost their quorum for good: the protection of
// their last copies, the advice, and their recovery while the other shards serve.
package recovery
