package expiry

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/shard/query"
)

const (
	ttlRetry       = time.Second // delay before an expiry with an unknown outcome is retried
	minRecordedAge = time.Second // smallest age that is worth a log entry

	// The number of records per entry before a handover. The entry must stay small, because it does
	// not wait for replication capacity.
	agesPerEntry = 512
)

// ttlTimers holds the owner's timers for records with a TTL. A timer runs from the record's last
// write. On a new owner, it runs from the start of the ownership, minus the age recorded in the
// log.
//
// Ages are recorded at every quarter of the TTL and before a handover, so that changes of owner
// cannot keep a record alive forever.
type ttlTimers struct {
	*scope
	wake chan struct{} // signaled when a new timer becomes the earliest

	mu        sync.Mutex // guards the fields below
	m         map[string]*ttlTimer
	deadlines deadlineHeap[*ttlTimer]
}

// ttlTimer is the timer of one record with a TTL.
type ttlTimer struct {
	key       string
	mod       fsm.Revision
	length    time.Duration
	age       time.Duration // the age recorded in the log
	since     time.Duration // when the record had that age
	heapEntry               // when to record the age or expire the record
}

// expiresAt returns when the record expires.
func (x *ttlTimer) expiresAt() time.Duration {
	return x.since + owner.Stretch(x.length-min(x.age, x.length))
}

// ageAt returns the record's age according to the slowest clock within the assumed drift. Counting
// the owner's full elapsed time could expire the record too early.
func (x *ttlTimer) ageAt(now time.Duration) time.Duration { return x.age + (now-x.since)/100*99 }

// markAgeRecorded marks the record's current age as recorded, or about to be.
func (x *ttlTimer) markAgeRecorded(now time.Duration) { x.age, x.since = x.ageAt(now), now }

// nextCheck returns when the timer next needs attention.
func (x *ttlTimer) nextCheck() time.Duration {
	return min(x.expiresAt(), x.since+max(x.length/4, minRecordedAge))
}

// loop expires records and records their ages until ctx ends with the ownership. It sleeps while
// nothing is due.
func (t *ttlTimers) loop(ctx context.Context) {
	t.load()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-t.wake:
		case <-ctx.Done():
			return
		}
		for ctx.Err() == nil {
			expired, aged := t.due(t.rt.Clock.Now())
			if len(expired) == 0 && len(aged) == 0 {
				break
			}
			t.expire(ctx, expired)
			t.recordAges(ctx, aged)
		}
		if d, ok := t.next(t.rt.Clock.Now()); ok {
			timer.Reset(d)
		}
	}
}

// expire deletes expired records. Records that it fails to delete become due again.
func (t *ttlTimers) expire(ctx context.Context, expired []*fsmpb.RecordRef) {
	if len(expired) == 0 {
		return
	}
	for more := true; more; {
		res, err := t.owner.Submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_ExpireRecords{ExpireRecords: &fsmpb.ExpireRecords{Records: expired}}})
		if err != nil || res.GetStatus() != fsmpb.Result_OK {
			return // The timers of deleted records were dropped when the deletion was applied.
		}
		more = res.GetMore()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range expired { // Each record is now deleted, or was rewritten and has a new timer.
		if x := t.m[string(r.GetKey())]; x != nil && uint64(x.mod) == r.GetMod() {
			t.dropLocked(x)
		}
	}
}

// recordAges commits the ages of records. A failure only makes the records live longer under the
// next owner.
func (t *ttlTimers) recordAges(ctx context.Context, aged []*fsmpb.RecordRef) {
	for more := len(aged) > 0; more; {
		res, err := t.owner.Submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_AgeRecords{AgeRecords: &fsmpb.AgeRecords{Records: aged}}})
		more = err == nil && res.GetMore()
		if more {
			// Skip the finished records, which would otherwise be read again with their values.
			aged = aged[res.GetNumber():]
		}
	}
}

// next returns how long the loop may sleep. It returns false if there is no timer.
func (t *ttlTimers) next(now time.Duration) (time.Duration, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.deadlines.next()
	if at == syncx.Never {
		return 0, false
	}
	return max(at-now, 0), true
}

// load starts timers for the records that existed when the ownership began. Records written since
// then already have timers. Records deleted since then are detected when their timers are due.
func (t *ttlTimers) load() {
	now := t.rt.Clock.Now()
	t.owner.Machine().Expiring(func(r fsm.Timed, err error) bool {
		if err != nil { // The state is unreadable, so the state machine will fail at its next entry.
			t.rt.Log.Error("records with a TTL cannot be read", "shard", t.shard, "err", err)
			return false
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if x := t.m[string(r.Key)]; x == nil || x.mod < r.Mod {
			t.addLocked(string(r.Key), r.Mod, r.TTL, r.Age, now)
		}
		return true
	})
}

func (t *ttlTimers) dropLocked(x *ttlTimer) {
	t.deadlines.remove(x)
	delete(t.m, x.key)
}

// changed updates the timer of a changed record. It is called from an apply worker, and reads the
// clock only for a record with a TTL.
func (t *ttlTimers) changed(e fsm.Event, now func() time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x := t.m[string(e.Name)]; x != nil {
		t.dropLocked(x)
	}
	if e.TTL > 0 {
		t.addLocked(string(e.Name), e.Revision, e.TTL, 0, now())
	}
}

func (t *ttlTimers) addLocked(key string, mod fsm.Revision, length, age, now time.Duration) {
	if old := t.m[key]; old != nil {
		t.dropLocked(old)
	}
	x := &ttlTimer{key: key, mod: mod, length: length, age: age, since: now}
	t.m[key] = x
	first := t.deadlines.next()
	t.deadlines.put(x, x.nextCheck())
	if x.at < first {
		syncx.Wake(t.wake)
	}
}

// due returns the records to delete and those whose age should be recorded. A record that still
// exists is returned again later.
func (t *ttlTimers) due(now time.Duration) (expired, aged []*fsmpb.RecordRef) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(expired)+len(aged) < query.PageRecords {
		x, ok := t.deadlines.popDue(now)
		if !ok {
			break
		}
		ref := &fsmpb.RecordRef{Key: []byte(x.key), Mod: uint64(x.mod)}
		if now < x.expiresAt() {
			x.markAgeRecorded(now)
			ref.Age = int64(x.age)
			aged = append(aged, ref)
			t.deadlines.put(x, x.nextCheck())
		} else {
			expired = append(expired, ref)
			t.deadlines.put(x, now+ttlRetry)
		}
	}
	return expired, aged
}

// handOver records the ages of a limited number of records before a handover. Records with the
// largest unrecorded fraction of their TTL come first. It takes no longer than a release may take.
func (t *ttlTimers) handOver(ctx context.Context, limit int) {
	ctx, cancel := context.WithTimeout(ctx, 2*t.rt.Timing().Election)
	defer cancel()
	now := t.rt.Clock.Now()
	all := t.unrecorded(now)
	for batch := range slices.Chunk(all[:min(len(all), limit)], agesPerEntry) {
		t.recordAges(ctx, t.refs(batch, now))
		if ctx.Err() != nil {
			return
		}
	}
}

// refs returns references to the records with their current ages, and marks those ages as recorded.
func (t *ttlTimers) refs(timers []ttlTimer, now time.Duration) []*fsmpb.RecordRef {
	t.mu.Lock()
	defer t.mu.Unlock()
	aged := make([]*fsmpb.RecordRef, len(timers))
	for i, x := range timers {
		aged[i] = &fsmpb.RecordRef{Key: []byte(x.key), Mod: uint64(x.mod), Age: int64(x.ageAt(now))}
		if y := t.m[x.key]; y != nil && y.mod == x.mod {
			y.markAgeRecorded(now)
		}
	}
	return aged
}

// unrecorded returns copies of the timers whose age is worth recording, ordered by the unrecorded
// fraction of the TTL, largest first.
func (t *ttlTimers) unrecorded(now time.Duration) []ttlTimer {
	t.mu.Lock()
	all := make([]ttlTimer, 0, len(t.m))
	for _, x := range t.m {
		if now-x.since >= minRecordedAge {
			all = append(all, *x)
		}
	}
	t.mu.Unlock()
	part := func(x ttlTimer) float64 { return float64(now-x.since) / float64(x.length) }
	slices.SortFunc(all, func(a, b ttlTimer) int { return cmp.Compare(part(b), part(a)) })
	return all
}
