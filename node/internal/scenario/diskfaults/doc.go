// Package diskfaults tests failing, full and damaged disks, crashes at any write, and closing or
// shutting down a node.
package diskfaults
