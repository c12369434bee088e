package node

import (
	"context"
	"math"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A cautious estimate of a stopping node's moves. docs/shutdown.md explains it, and bench/moves
// measures the real times.
const (
	moveOverhead       = 3 * time.Second
	moveBytesPerSecond = 20 << 20
)

// The state is measured by reading it, so the pause between two measurements grows with its size.
const (
	sizeCheckPause       = 5 * time.Second
	sizeCheckPausePerMiB = 250 * time.Millisecond
)

// movableBytes returns how much state a Shutdown with that timeout can be expected to move.
func movableBytes(timeout time.Duration) uint64 {
	return uint64(max(turnWait(timeout)-moveOverhead, 0).Seconds() * moveBytesPerSecond)
}

// expectShutdownTime implements bridge.ExpectShutdownTime.
func (n *Node) expectShutdownTime(timeout time.Duration) {
	if !n.cfg.Ephemeral || n.cfg.NoReplicas {
		return
	}
	n.start(func(ctx context.Context) {
		var size uint64
		isOutgrown := false
		for syncx.Sleep(ctx, sizeCheckPause+time.Duration(size>>20)*sizeCheckPausePerMiB) && !n.stopping() {
			size = n.stateBytes(ctx)
			isOutgrown = n.judgeSize(size, movableBytes(timeout), isOutgrown)
		}
	})
}

// stateBytes returns the size of the state of all local replicas.
func (n *Node) stateBytes(ctx context.Context) (total uint64) {
	cl := n.cluster.Load()
	if cl == nil {
		return 0
	}
	for _, local := range cl.shards.Locals {
		size, _ := local.StateBytes(ctx, math.MaxUint64) // A missing or empty replica counts as nothing.
		total += size
	}
	return total
}

// judgeSize sets or clears the warning, and reports whether it is set. The log gets only the beginning.
func (n *Node) judgeSize(size, movable uint64, wasOutgrown bool) (isOutgrown bool) {
	if size <= movable {
		n.rt.Findings.Clear("", finding.ShutdownTooShort)
		return false
	}
	f := finding.New(finding.ShutdownTooShort, "its ephemeral replicas hold %.1f MiB, but its shutdown has time to move only about %d MiB",
		float64(size)/(1<<20), movable>>20)
	f.Next = "raise --shutdown-timeout and the grace period of the process, add nodes, or use persistent disks"
	n.rt.Findings.Set("", f)
	if !wasOutgrown {
		n.rt.Log.Warn("this node has outgrown its shutdown time", "why", f.String())
	}
	return true
}
