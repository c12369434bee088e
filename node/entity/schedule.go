package entity

import (
	"context"
	"errors"
	"iter"
	"math"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/crash"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	indexPage = 256
	// rescanInterval is how often an idle schedule reads its index anyway. That finds imported
	// entries, and bounds the delay after the clock was set forward.
	rescanInterval = 5 * time.Minute
	// maxRescanPause limits the backoff for entries whose failure could not be recorded.
	maxRescanPause = time.Minute
	// quickRetries is how often an entry is tried again on its own, before it waits for a rescan.
	quickRetries = 3
	heldPoll     = time.Second
	beginning    = 1
	never        = math.MaxInt64
)

// A schedule starts the alarms of one ownership. It keeps no alarms in memory. It reads the index up to
// the present, and then sleeps until the next entry is due or an earlier one is written.
type schedule struct {
	t      *ownership
	bucket int
	wake   chan struct{}

	mu sync.Mutex // guards the fields below
	// next is the earliest time of an entry that may not have been started. Entries before it are
	// not read again until rescanAt.
	next     int64
	rescanAt time.Time
	pause    time.Duration // before the rescan that a failure asks for
	failed   bool          // there was such a failure since the last rescan
	// running has the keys whose alarms run. A value other than never is the time of an entry that
	// was passed over meanwhile.
	running map[string]int64
}

func newSchedule(t *ownership, bucket int) *schedule {
	return &schedule{t: t, bucket: bucket, wake: make(chan struct{}, 1), running: map[string]int64{}}
}

func (s *schedule) entry(at int64, key string) string {
	return s.t.keys.Wake(keyspace.Wake{Bucket: s.bucket, At: at, Key: key})
}

// run starts alarms until ctx ends.
func (s *schedule) run(ctx context.Context) {
	for s.t.shard.JobsHeld() && ctx.Err() == nil {
		syncx.Sleep(ctx, heldPoll)
	}
	for ctx.Err() == nil {
		if from, wait := s.takeDue(); wait > 0 {
			syncx.SleepOrWake(ctx, s.wake, wait)
		} else if err := s.scan(ctx, from); err != nil {
			s.notify(from)
			syncx.Sleep(ctx, retryInterval)
		}
	}
}

// takeDue returns the time from which to scan now, or else how long to wait.
func (s *schedule) takeDue() (from int64, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if !now.Before(s.rescanAt) {
		if !s.failed {
			s.pause = 0
		}
		s.next, s.rescanAt, s.failed = beginning, now.Add(rescanInterval), false
	}
	wait = time.Duration(s.next - now.UnixNano())
	if wait > 0 {
		return 0, min(wait, s.rescanAt.Sub(now))
	}
	from, s.next = s.next, never
	return from, 0
}

// notify reports that the index may have an entry for the given time. Zero stands for no entry.
func (s *schedule) notify(at int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at != 0 && at < s.next {
		s.next = at
		syncx.Wake(s.wake)
	}
}

// scan starts the entries from the given time to the present, and notes the time of the next entry.
func (s *schedule) scan(ctx context.Context, from int64) error {
	if from == beginning {
		if err := s.startMisdated(ctx); err != nil {
			return err
		}
	}
	future := s.entry(time.Now().UnixNano()+1, "")
	for r, err := range records(ctx, s.t.shard, s.entry(from, ""), future, indexPage) {
		if err != nil || ctx.Err() != nil {
			return err
		}
		if w, ok := s.t.keys.ParseWake(r.Key); ok && s.t.contains(w.Key) {
			s.start(ctx, w)
		}
	}
	for r, err := range records(ctx, s.t.shard, future, s.entry(never, ""), 1) {
		if w, ok := s.t.keys.ParseWake(r.Key); ok || err != nil {
			s.notify(w.At)
			return err
		}
	}
	return nil
}

// startMisdated starts the entries that lie further in the future than the longest backoff. A node
// whose clock was ahead has written them, so their alarms may already be due.
func (s *schedule) startMisdated(ctx context.Context) error {
	prefix := s.t.keys.Marker(s.bucket, "")
	for r, err := range records(ctx, s.t.shard, prefix, endOf(prefix), indexPage) {
		if err != nil || ctx.Err() != nil {
			return err
		}
		key, marker := r.Key[len(prefix):], &pb.Record{}
		if unmarshalStored(r, marker) == nil && time.Until(timeOf(marker.Wake)) > maxAlarmBackoff && s.t.contains(key) {
			s.start(ctx, keyspace.Wake{Bucket: s.bucket, At: marker.Wake, Key: key})
		}
	}
	return nil
}

// start fires an entry in the background, once fewer than Options.MaxAlarms are running.
func (s *schedule) start(ctx context.Context, w keyspace.Wake) {
	if !s.claim(w) {
		return
	}
	select {
	case s.t.alarmPermits <- struct{}{}:
	case <-ctx.Done():
		return
	}
	s.t.tasks.Go(func() { // Stops when the handler returns.
		// The deferred function sees this error if the handler calls runtime.Goexit.
		err := errInterrupted
		defer func() { s.finish(w.Key, err) }()
		err = s.fire(ctx, w)
		if err != nil && err != errInterrupted && ctx.Err() == nil {
			s.t.log.Warn("an entity's alarm cannot be completed and will be retried", "key", w.Key, "err", err)
		}
	})
}

// fire retries brief failures itself, because a broken entity may have made the rescans rare.
func (s *schedule) fire(ctx context.Context, w keyspace.Wake) error {
	for retries := 0; ; retries++ {
		err := s.t.fire(w)
		lasting := errors.Is(err, node.ErrBadValue) || errors.Is(err, node.ErrNoSpace) || errors.Is(err, crash.ErrPaused)
		final := err == nil || lasting || retries == quickRetries
		if final || !syncx.Sleep(ctx, syncx.Jitter(retryInterval<<retries)) {
			return err
		}
	}
}

// claim reports whether no alarm of the key is running, so that an entity takes at most one permit.
func (s *schedule) claim(w keyspace.Wake) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	passed, running := s.running[w.Key]
	s.running[w.Key] = never
	if running {
		s.running[w.Key] = min(passed, w.At)
	}
	return !running
}

func (s *schedule) finish(key string, err error) {
	<-s.t.alarmPermits
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.next = min(s.next, s.running[key])
	} else if !s.failed {
		s.failed, s.pause = true, syncx.Backoff(s.pause, retryInterval, maxRescanPause)
		s.rescanAt = time.Now().Add(s.pause)
	}
	delete(s.running, key)
	syncx.Wake(s.wake)
}

// records yields the records with from <= key < to. Unlike a node.Listing, it reads each page at the
// current revision, so a slow consumer never falls behind the history.
func records(ctx context.Context, shard *node.Shard, from, to string, page int) iter.Seq2[node.Record, error] {
	return pages(ctx, shard, node.ListOptions{From: from, To: to, Limit: page})
}

// pages is records with further options. Limit is the size of a page.
func pages(ctx context.Context, shard *node.Shard, o node.ListOptions) iter.Seq2[node.Record, error] {
	return func(yield func(node.Record, error) bool) {
		for count := o.Limit; count == o.Limit && o.From < o.To; {
			listing, err := shard.List(ctx, "", &o)
			if err != nil {
				yield(node.Record{}, err)
				return
			}
			count = 0
			for r, err := range listing.All() {
				if !yield(r, err) || err != nil {
					return
				}
				count, o.From = count+1, r.Key+"\x00"
			}
		}
	}
}
