// Package command decodes and validates the entries of a shard's log. It reads no state, so every
// replica reaches the same verdict on the same bytes.
//
// Never reword a reason that [Validate] returns, or reorder its checks. Sessions store the reasons
// with their results, so replicas of different versions would diverge.
package command
