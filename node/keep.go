package node

import (
	"container/heap"
	"context"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/owner"
)

const (
	// passTick is how often an owner adds to the shard's elapsed time while any record depends on
	// it.
	passTick    = fsm.MaxPass / 2
	keptPage    = 4096        // records that a new owner reads at a time
	forgetBatch = 256         // records that an owner deletes at a time
	forgetAgain = time.Second // delay before a failed deletion is retried
)

// keeps tracks the completed jobs that have a retention period, and when the owner may delete their
// records.
//
// A record's age is the time that this owner has measured since it learned of the completion. For
// an older record, it is the time that all previous owners logged plus the time that this owner has
// measured since. No wall clock is used, because it may be stepped. A record is therefore never
// deleted early. It is kept longer than requested by any time without an owner, and by up to two
// minutes when the owner changes.
type keeps struct {
	o    *ownership
	wake chan struct{} // signalled when there is a new earliest deadline

	mu  sync.Mutex // guards due
	due dueHeap
}

// dueRecord is a completed job whose record may be deleted at the given time since boot.
type dueRecord struct {
	at   time.Duration
	name string
	done fsm.Token
}

func (k *keeps) init(o *ownership) { k.o, k.wake = o, make(chan struct{}, 1) }

// completed schedules the deletion of a job that has just completed. It is called from an apply
// worker.
func (k *keeps) completed(m *fsm.Machine, name []byte) {
	if j, ok := m.KeptJob(name); ok {
		j.Age = 0
		k.add(j, k.o.l.now())
	}
}

func (k *keeps) add(j fsm.KeptJob, now time.Duration) {
	left := max(owner.Stretch(min(j.Keep, maxKeep))-j.Age, 0)
	k.push(dueRecord{at: now + left, name: j.Name, done: j.Done})
}

func (k *keeps) push(d dueRecord) {
	k.mu.Lock()
	defer k.mu.Unlock()
	heap.Push(&k.due, d)
	if k.due[0] == d {
		select {
		case k.wake <- struct{}{}:
		default:
		}
	}
}

// loop deletes records as their retention expires, until ctx ends. It sleeps while there are none.
func (k *keeps) loop(ctx context.Context) {
	for after, more := fsm.Token(0), true; more; {
		page := k.o.l.machine.Load().KeptJobs(after, keptPage)
		// Read the clock after the page, so that no job in the page was completed later.
		now := k.o.l.now()
		for _, j := range page {
			k.add(j, now)
			after = j.Done
		}
		more = len(page) == keptPage
	}
	// Track the instant up to which elapsed time has been logged, and whether no record currently
	// depends on it.
	measured, idle := k.o.l.now(), true
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-k.wake:
		case <-ctx.Done():
			return
		}
		now := k.o.l.now()
		if !k.any() {
			idle = true
			continue
		}
		if idle {
			measured, idle = now, false
		}
		if now-measured >= passTick {
			k.pass(ctx, now-measured)
			// Read the clock after the wait in the queue. A job that completed during that wait
			// must not be aged by it.
			measured = k.o.l.now()
		}
		k.forget(ctx, now)
		timer.Reset(k.next(k.o.l.now(), measured+passTick))
	}
}

func (k *keeps) any() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.due) > 0
}

// next returns how long the loop may sleep.
func (k *keeps) next(now, pass time.Duration) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.due) > 0 {
		pass = min(pass, k.due[0].at)
	}
	return max(pass-now, 0)
}

// pass adds d to the shard's elapsed time. The outcome does not matter, because uncounted time only
// makes records last longer.
func (k *keeps) pass(ctx context.Context, d time.Duration) {
	after := k.o.l.machine.Load().Passed()
	op := &fsmpb.PassTime{Time: int64(min(d, fsm.MaxPass)), After: int64(after)}
	_, _ = k.o.submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_PassTime{PassTime: op}})
}

// forget deletes the records that are due, in batches. Each batch takes one or a few log entries.
func (k *keeps) forget(ctx context.Context, now time.Duration) {
	for ctx.Err() == nil {
		batch := k.take(now)
		if len(batch) == 0 {
			return
		}
		ops := make([]queuedOp, len(batch))
		for i, d := range batch {
			ops[i] = newQueued(&fsmpb.Op{Kind: &fsmpb.Op_JobForget{JobForget: &fsmpb.JobForget{Name: []byte(d.name), Done: uint64(d.done)}}})
			k.o.queue.push(ops[i]) // If the queue is closed, the ownership has ended, and so has ctx.
		}
		for i, op := range ops {
			res, err := op.wait(ctx, nil)
			if err != nil {
				k.push(dueRecord{at: now + forgetAgain, name: batch[i].name, done: batch[i].done})
			} else if res.GetStatus() == fsmpb.Result_OK {
				k.o.l.g.n.stats.jobsForgotten.Add(1)
			}
		}
	}
}

// take removes and returns up to one batch of jobs that are due and still on record.
func (k *keeps) take(now time.Duration) []dueRecord {
	m := k.o.l.machine.Load()
	k.mu.Lock()
	defer k.mu.Unlock()
	var batch []dueRecord
	for len(k.due) > 0 && k.due[0].at <= now && len(batch) < forgetBatch {
		d := heap.Pop(&k.due).(dueRecord)
		if j, ok := m.KeptJob([]byte(d.name)); ok && j.Done == d.done {
			batch = append(batch, d)
		}
	}
	return batch
}

// dueHeap is a heap with the earliest deadline on top.
type dueHeap []dueRecord

func (h dueHeap) Len() int           { return len(h) }
func (h dueHeap) Less(i, k int) bool { return h[i].at < h[k].at }
func (h dueHeap) Swap(i, k int)      { h[i], h[k] = h[k], h[i] }

// Push implements heap.Interface.
func (h *dueHeap) Push(x any) { *h = append(*h, x.(dueRecord)) }

// Pop implements heap.Interface.
func (h *dueHeap) Pop() any {
	old := *h
	last := old[len(old)-1]
	old[len(old)-1] = dueRecord{}
	*h = old[:len(old)-1]
	return last
}
