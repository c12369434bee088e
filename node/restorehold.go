package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/session"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// ErrJobsHeld means that [Shard.RunOnce] gave up waiting for [Node.ResumeJobs] after a restore or
// a recovery. The job did not run. The error also matches [ErrHeld].
var ErrJobsHeld = errors.New("jobs are held after a restore or a recovery")

const (
	// jobsResumedKey is the system shard's record that ends the job hold. It is never deleted, so a
	// node that has seen it once need not look again.
	jobsResumedKey = "restore/jobs-resumed"
	// heldJobPoll is how often a held RunOnce checks whether its job was marked complete.
	heldJobPoll = 2 * time.Second
	// holdReminder is how often each node logs that jobs are held.
	holdReminder = time.Minute
)

// A HeldJob is a job that [Shard.RunOnce] would run if jobs were not held.
type HeldJob struct {
	Shard   int    `json:"shard"`
	Name    string `json:"name"`
	Waiters int    `json:"waiters"` // calls of RunOnce on this node
}

// jobHold tracks the calls that wait for the end of the job hold.
type jobHold struct {
	resumed syncx.Signal

	mu      sync.Mutex      // guards waiting
	waiting map[HeldJob]int // the keys have no Waiters
}

// JobsHeld reports whether the cluster was restored or any shard was recovered, and
// [Node.ResumeJobs] has not been called since, as far as this node knows. It never blocks.
//
// A restored cluster does not know which jobs completed after its backup. So while jobs are held,
// [Shard.RunOnce] starts no run. It still returns the result of a completed job, and otherwise
// waits. Locks, elections and [Node.Own] are not held.
func (n *Node) JobsHeld() bool { return n.heldByRestore() || len(n.heldByRecovery()) > 0 }

func (n *Node) heldByRestore() bool {
	r := n.dir.State().Plan.GetRestored()
	return r != nil && !r.GetJobsResumed()
}

// HeldJobs returns the jobs for which calls on this node wait while jobs are held, by shard and
// name. It never blocks.
func (n *Node) HeldJobs() []HeldJob {
	h := &n.jobHold
	h.mu.Lock()
	defer h.mu.Unlock()
	var jobs []HeldJob
	for j, waiters := range h.waiting {
		jobs = append(jobs, HeldJob{Shard: j.Shard, Name: j.Name, Waiters: waiters})
	}
	slices.SortFunc(jobs, func(a, b HeldJob) int { return cmp.Or(a.Shard-b.Shard, cmp.Compare(a.Name, b.Name)) })
	return jobs
}

// ResumeJobs ends the job hold of a restore or a recovery, on all nodes and shards. First call
// [Shard.CompleteJob] for each job whose completion was lost, or the job runs again.
//
// ResumeJobs does nothing if jobs are not held. Its errors are those of [Shard.Put], and it is safe
// to call again after any of them.
func (n *Node) ResumeJobs(ctx context.Context) error {
	if err := n.resumeRecovered(ctx); err != nil {
		return fmt.Errorf("resume jobs: %w", err)
	}
	if n.cluster.Load() != nil && !n.heldByRestore() {
		return nil
	}
	_, err := n.systemShard().Put(ctx, jobsResumedKey, []byte(n.rt.Env.Date().UTC().Format(time.RFC3339)), nil)
	if err == nil {
		err = n.endJobHold()
	}
	if err != nil {
		return fmt.Errorf("resume jobs: %w", err)
	}
	return nil
}

// CompleteJob records a job as completed without running it, so that [Shard.RunOnce] returns result
// and [ErrAlreadyDone]. keep is as in [JobOptions]. Use it for jobs whose completion a restore or a
// recovery has lost. It works whether or not jobs are held, and counts as an attempt.
//
// CompleteJob returns ErrAlreadyDone if a completion is on record, and [ErrHeld] if the job is
// running. Its other errors are those of RunOnce, and it is safe to call again after any of them.
func (s *Shard) CompleteJob(ctx context.Context, name string, result []byte, keep time.Duration) error {
	if len(result) > maxJobResult {
		return fmt.Errorf("complete job %q: %w: the result has %d bytes, at most %d are allowed", name, ErrTooLarge, len(result), maxJobResult)
	}
	if err := (&JobOptions{Keep: keep}).validate(); err != nil {
		return err
	}
	fenced := *s // The caller keeps no hold, so this acquisition counts as a write.
	fenced.guards = s.writeGuards()
	g, done, err := fenced.acquire(ctx, &session.Request{What: "complete job", Name: name, Op: &fsmpb.Lock{Kind: fsmpb.Lock_JOB, Try: true}, Bounded: true})
	switch {
	case err != nil:
		return maskAlreadyDone(err)
	case done.GetStatus() == fsmpb.Result_DONE:
		err = ErrAlreadyDone
	default:
		err = g.inner().Complete(ctx, result, keep)
	}
	if err != nil {
		return fmt.Errorf("complete job %q: %w", name, err)
	}
	return nil
}

// awaitJobHold returns once jobs are not held. If it finds the job completed before that, it returns
// the result and ErrAlreadyDone.
func (s *Shard) awaitJobHold(ctx context.Context, job string, wait time.Duration) ([]byte, error) {
	n := s.n
	if n.cluster.Load() != nil && !s.JobsHeld() {
		return nil, nil
	}
	ctx, end := n.rt.Bind(ctx)
	defer end()
	g, err := s.resolve(ctx)
	if err != nil {
		return nil, maskAlreadyDone(err)
	}
	var expired <-chan time.Time
	if wait > 0 {
		expired = time.After(wait)
	}
	for listed := false; s.JobsHeld(); listed = true {
		resumed := g.local.Moved.Next()
		if n.heldByRestore() {
			resumed = n.jobHold.resumed.Done()
		}
		// Errors are left to the next round. The job's own record is the first with its prefix.
		if page, err := g.handle.fetchJobsPage(ctx, job, nil); err == nil && len(page.GetJobs()) > 0 {
			if j := n.jobInfo(page.GetJobs()[0]); j.Name == job && j.State == JobDone {
				return j.Result, fmt.Errorf("run once %q: %w", job, ErrAlreadyDone)
			}
		}
		if !listed {
			n.rt.Log.Warn("job is held after a restore or a recovery: mark it complete if it has already run, and resume jobs", "shard", g.local.ID, "job", job)
			defer n.jobHold.list(HeldJob{Shard: int(g.local.ID), Name: job})()
		}
		select {
		case <-resumed:
		case <-time.After(heldJobPoll):
		case <-expired:
			return nil, fmt.Errorf("run once %q: %w: %w", job, ErrHeld, ErrJobsHeld)
		case <-ctx.Done():
			return nil, maskAlreadyDone(fmt.Errorf("run once %q: %w: %w: %w", job, ErrHeld, ErrJobsHeld, syncx.Cause(ctx)))
		}
	}
	return nil, nil
}

// list counts a waiter until the result is called.
func (h *jobHold) list(j HeldJob) (unlist func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.waiting == nil {
		h.waiting = map[HeldJob]int{}
	}
	h.waiting[j]++
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.waiting[j]--
		if h.waiting[j] == 0 {
			delete(h.waiting, j)
		}
	}
}

// followJobHold logs a reminder every minute until jobs are resumed on any node, or ctx ends.
func (n *Node) followJobHold(ctx context.Context) {
	for n.heldByRestore() && ctx.Err() == nil {
		r, _ := n.Restoration()
		n.rt.Log.Warn("JOBS ARE HELD: the cluster was restored, and no job runs until an operator resumes jobs",
			"backup_time", r.BackupTime, "waiting", len(n.HeldJobs()))
		if n.awaitJobsResumed(ctx) {
			if err := n.endJobHold(); err != nil {
				n.fail(err)
			}
			return
		}
	}
}

// awaitJobsResumed reports whether jobs are resumed within holdReminder.
func (n *Node) awaitJobsResumed(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, holdReminder)
	defer cancel()
	for ctx.Err() == nil {
		for range (systemStore{n}).Watch(ctx, jobsResumedKey) {
			return true
		}
		syncx.Sleep(ctx, time.Second)
	}
	return false
}

// endJobHold stores that jobs are resumed, so that later starts do not depend on the system shard.
func (n *Node) endJobHold() error {
	if !n.rt.Calls.Enter() { // The directory must still be locked.
		return nil
	}
	defer n.rt.Calls.Leave()
	held := false
	err := n.dir.Update(func(st *datadir.State) bool {
		held = n.heldByRestore()
		if held {
			st.Plan = proto.Clone(st.Plan).(*wire.Plan)
			st.Plan.Restored.JobsResumed = true
		}
		return held
	})
	if err != nil {
		return fmt.Errorf("record that jobs are resumed: %w", err)
	}
	if held {
		n.rt.Log.Info("jobs are resumed")
		n.jobHold.resumed.Fire()
	}
	return nil
}
