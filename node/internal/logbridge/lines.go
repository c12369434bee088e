package logbridge

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// maxLines bounds the queue. It is large because all shards may log at the same time.
	maxLines = 2048
	// flushTimeout is how long a shutdown or a panic waits for a blocked logger.
	flushTimeout = time.Second
)

// Lines is a queue of log lines. It keeps a blocked logger, such as one whose pipe is full, from
// blocking its callers. Lines are written in order. When the queue is full, new lines are dropped,
// and their count is logged with the next line that fits. The zero value is ready, and a Lines is
// safe for concurrent use.
//
// Lines uses no channels. dragonboat's lines come from all nodes in the process, and tests run
// nodes in separate testing/synctest bubbles, which must not share a channel.
type Lines struct {
	mu      sync.Mutex // guards the fields below; not held while a line is written
	waiting []func()
	dropped int
	writing bool // a writer goroutine is running
}

// Add queues line, a function that logs one line to l. It does not block.
func (q *Lines) Add(l hclog.Logger, line func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) >= maxLines {
		q.dropped++
		return
	}
	if n := q.dropped; n > 0 {
		q.dropped = 0
		q.waiting = append(q.waiting, func() { l.Warn("lines are missing here: the logger hung", "count", n) })
	}
	q.waiting = append(q.waiting, line)
	if !q.writing {
		q.writing = true
		go q.drain() // stops when no line is left; Wait waits up to flushTimeout
	}
}

func (q *Lines) drain() {
	for next := q.take(); len(next) > 0; next = q.take() {
		for _, line := range next {
			line()
		}
	}
}

// take removes and returns the queued lines. If there are none, the writer must exit.
func (q *Lines) take() []func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	next := q.waiting
	q.waiting, q.writing = nil, len(next) > 0
	return next
}

func (q *Lines) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.writing
}

// Wait returns when all lines are written, or after a second. A logger that unblocks later still
// gets the remaining lines.
func (q *Lines) Wait() { poll(q.idle) }

// AwaitRoom returns when most of the queue is free, or after a second.
func (q *Lines) AwaitRoom() { poll(q.hasRoom) }

func (q *Lines) hasRoom() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) < maxLines/8
}

func poll(done func() bool) {
	for end := time.Now().Add(flushTimeout); !done() && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

// Logger returns a logger that writes to l through q, as do the loggers derived from it.
func (q *Lines) Logger(l hclog.Logger) hclog.Logger { return &filtered{l, q} }

func (q *Lines) write(l line) {
	if l.level < hclog.Warn && l.level < l.to.GetLevel() { // a disabled line must not fill the queue
		return
	}
	q.Add(l.to, l.emit)
}
