package sweep

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	firstRetry = time.Second
	maxRetry   = 5 * time.Minute

	// maxWaiting bounds the bytes of the keys that wait for a retry, because they are stored in one record. Each
	// key counts as at least minKeySize, so that at most 1,000 keys wait.
	maxWaiting = 1000 * minKeySize
	minKeySize = 256
	// hopeless is the number of failures after which a key may give way to others.
	hopeless = 3
)

// A pendingKey has been started, and has not succeeded yet. It is either running or in the queue.
type pendingKey struct {
	name string
	// round is that of the key's next call, and latest is the latest round that has listed the key. They differ
	// if a round has overtaken the key, which then needs another call.
	round, latest int64
	// previous is the latest round that may finish without this key.
	previous int64

	due       time.Time
	delay     time.Duration
	failures  int
	failedAt  time.Time
	failedFor time.Duration  // up to base.FailingTime
	report    *base.Attempts // nil unless Health names the key
}

// failed counts the failure of a call, and schedules the retry.
func (k *pendingKey) failed(began time.Time, every time.Duration) {
	if k.failures == 0 {
		k.failedAt = began
	}
	k.failedFor = min(k.failedFor+time.Since(k.failedAt), base.FailingTime)
	k.failedAt = time.Now()
	k.failures++
	k.delay = syncx.Backoff(k.delay, firstRetry, max(firstRetry, min(every, maxRetry)))
	k.due = time.Now().Add(k.delay)
}

func (k *pendingKey) endReport() {
	if k.report != nil {
		k.report.Reset()
	}
}

// pendingKeys are the pending keys of one run.
type pendingKeys struct {
	byName map[string]*pendingKey
	queue  []*pendingKey // the keys that do not run, by their due times
	size   int           // of the queue; see maxWaiting
}

func (p *pendingKeys) running() int { return len(p.byName) - len(p.queue) }

func (p *pendingKeys) isFull() bool { return p.size >= maxWaiting }

func (p *pendingKeys) enqueue(k *pendingKey) {
	i, _ := slices.BinarySearchFunc(p.queue, k.due, func(other *pendingKey, due time.Time) int {
		if other.due.After(due) {
			return 1
		}
		return -1 // Equal keys take turns.
	})
	p.queue = slices.Insert(p.queue, i, k)
	p.size += max(len(k.name), minKeySize)
}

// dequeue removes the first key of the queue, because it begins to run.
func (p *pendingKeys) dequeue() *pendingKey {
	k := p.queue[0]
	p.queue = p.queue[1:]
	p.size -= max(len(k.name), minKeySize)
	return k
}

// drop forgets the matching keys of the queue, and returns their number.
func (p *pendingKeys) drop(matches func(*pendingKey) bool) (dropped int) {
	p.queue = slices.DeleteFunc(p.queue, func(k *pendingKey) bool {
		if !matches(k) {
			return false
		}
		k.endReport()
		delete(p.byName, k.name)
		p.size -= max(len(k.name), minKeySize)
		dropped++
		return true
	})
	return dropped
}

func isHopeless(k *pendingKey) bool { return k.failures >= hopeless }

// overflows reports whether the queue is full, and retries will not make room. A queue that is full of passing
// failures only slows the round down.
func (p *pendingKeys) overflows() bool {
	if !p.isFull() {
		return false
	}
	count := 0
	for _, k := range p.queue {
		if isHopeless(k) {
			count++
		}
	}
	return 2*count > len(p.queue)
}

// finishable returns the latest round, up to listed, that waits for no key.
func (p *pendingKeys) finishable(listed int64) int64 {
	for _, k := range p.byName {
		if k.report == nil {
			listed = min(listed, k.previous)
		}
	}
	return listed
}
