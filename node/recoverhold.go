package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/session"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// JobsHeld is [Node.JobsHeld] for this shard. After [Node.Recover], only the recovered shards hold their
// jobs. It never blocks.
func (s *Shard) JobsHeld() bool {
	g := s.n.shardParts(s.ID())
	return s.n.heldByRestore() || g != nil && g.local.JobsHeld()
}

// heldByRecovery returns the shards whose jobs are held after a recovery.
func (n *Node) heldByRecovery() (shards []int) {
	if cl := n.cluster.Load(); cl != nil {
		for id, s := range cl.Shards {
			if s.JobsHeld() {
				shards = append(shards, id)
			}
		}
	}
	return shards
}

// jobHoldFindings reports that a restore or a recovery holds jobs.
func (n *Node) jobHoldFindings() []finding.Finding {
	switch {
	case n.heldByRestore():
		return []finding.Finding{finding.New(finding.JobsHeld, "jobs are held after a restore: none runs until they are resumed")}
	case len(n.heldByRecovery()) > 0:
		return []finding.Finding{finding.New(finding.JobsHeld, "jobs are held after a recovery: the recovered shards run none until they are resumed")}
	}
	return nil
}

// resumeRecovered ends the job hold of each recovered shard, by a change of its layout.
func (n *Node) resumeRecovered(ctx context.Context) error {
	if cl := n.cluster.Load(); cl != nil && n.rt.Calls.Enter() {
		cl.recovery.Refresh(ctx) // This node may have missed a recovery.
		n.rt.Calls.Leave()
	}
	for _, id := range n.heldByRecovery() {
		err := n.resumeShard(ctx, id)
		for errors.Is(err, ErrConflict) { // The planner has changed the layout.
			err = n.resumeShard(ctx, id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) resumeShard(ctx context.Context, id int) error {
	cl := n.cluster.Load()
	m, err := cl.ReadMap(ctx)
	if err != nil {
		return err
	}
	layout := proto.CloneOf(m.Layouts[id])
	if topology.HoldsJobs(layout) {
		layout.Generation++
		layout.Recovery = cmp.Or(layout.Recovery, &wire.Recovery{})
		layout.Recovery.JobsResumed = true
		value, err := proto.Marshal(layout)
		if err != nil {
			return err
		}
		if _, err := n.systemShard().CompareAndSwap(ctx, topology.LayoutKey(uint64(id)), m.Revisions[id], value, nil); err != nil {
			return err
		}
		n.rt.Log.Info("jobs are resumed", "shard", id)
	}
	if !n.rt.Calls.Enter() { // The directory must still be locked.
		return n.rt.ClosedErr()
	}
	defer n.rt.Calls.Leave()
	cl.Learn(cl.Shards[id], layout)
	return nil
}

// logRecoveryHold logs a reminder every minute while recovered shards hold jobs, until ctx ends.
func (n *Node) logRecoveryHold(ctx context.Context) {
	for ctx.Err() == nil {
		changed := n.cluster.Load().Changed.Next()
		if shards := n.heldByRecovery(); len(shards) > 0 {
			n.rt.Log.Warn("JOBS ARE HELD: shards were recovered, and run no job or alarm until an operator resumes jobs", "shards", shards)
			syncx.Sleep(ctx, holdReminder)
		} else {
			syncx.SleepOrWake(ctx, changed, syncx.Never)
		}
	}
}

// acquireRun waits out a job hold, and then acquires a run. If the job is complete, it returns the
// job's result and ErrAlreadyDone.
func (s *Shard) acquireRun(ctx context.Context, request *session.Request) (*grant, []byte, error) {
	wait, began := request.Wait, time.Now()
	for {
		if result, err := s.awaitJobHold(ctx, request.Name, request.Wait); err != nil {
			return nil, result, err
		}
		// An owner may still be reading the operation of an earlier round.
		request.Op = proto.CloneOf(request.Op)
		g, done, err := s.acquire(ctx, request)
		if err == nil && done.GetStatus() == fsmpb.Result_DONE {
			return nil, bytes.Clone(done.GetJob().GetResult()), fmt.Errorf("run once %q: %w", request.Name, ErrAlreadyDone)
		}
		// Before the wait is over, ErrHeld comes from an owner that knows of a hold that this node does not.
		heldByOwner := errors.Is(err, ErrHeld) && ctx.Err() == nil && (wait == 0 || time.Since(began) < wait)
		if !heldByOwner {
			return g, nil, maskAlreadyDone(err)
		}
		pause := heldJobPoll
		if wait > 0 {
			pause = min(pause, wait-time.Since(began))
			request.Wait = wait - time.Since(began) - pause
		}
		if !syncx.Sleep(ctx, pause) || wait > 0 && request.Wait <= 0 {
			return nil, nil, maskAlreadyDone(errors.Join(fmt.Errorf("%w: %w", err, ErrJobsHeld), syncx.Cause(ctx)))
		}
	}
}
