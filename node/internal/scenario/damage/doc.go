// Package damage tests clusters whose files or replicas are damaged.
package damage
