package node

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/owner"
)

const (
	ttlRetry = time.Second // delay before an expiry with an unknown outcome is retried
	minAging = time.Second // smallest age that is worth a log entry

	// The number of records per entry before a handover. The entry must stay small, because it does
	// not wait for replication capacity.
	agedAtOnce = 512
)

// ttls holds the owner's timers for records with a TTL. A timer runs from the record's last write.
// On a new owner, it runs from the start of the ownership, minus the age recorded in the log.
//
// Ages are recorded at every quarter of the TTL and before a handover, so that changes of owner
// cannot keep a record alive forever.
type ttls struct {
	o    *ownership
	wake chan struct{} // signaled when a new timer becomes the earliest

	mu    sync.Mutex // guards the fields below
	m     map[string]*ttl
	order agenda[*ttl]
}

// ttl is the timer of one record with a TTL.
type ttl struct {
	key    string
	mod    Revision
	length time.Duration
	age    time.Duration // the age recorded in the log
	since  time.Duration // when the record had that age
	timing               // when to record the age or expire the record
}

// end returns when the record expires.
func (x *ttl) end() time.Duration { return x.since + owner.Stretch(x.length-min(x.age, x.length)) }

// ageAt returns the record's age according to the slowest clock within the assumed drift. Counting
// the owner's full elapsed time could expire the record too early.
func (x *ttl) ageAt(now time.Duration) time.Duration { return x.age + (now-x.since)/100*99 }

// aged marks the record's current age as recorded, or about to be.
func (x *ttl) aged(now time.Duration) { x.age, x.since = x.ageAt(now), now }

// next returns when the timer next needs attention.
func (x *ttl) next() time.Duration { return min(x.end(), x.since+max(x.length/4, minAging)) }

func (t *ttls) init(o *ownership) { t.o, t.wake, t.m = o, make(chan struct{}, 1), map[string]*ttl{} }

// loop expires records and records their ages until ctx ends with the ownership. It sleeps while
// nothing is due.
func (t *ttls) loop(ctx context.Context) {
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
			expired, aged := t.due(t.o.l.now())
			if len(expired) == 0 && len(aged) == 0 {
				break
			}
			t.end(ctx, expired)
			t.record(ctx, aged)
		}
		if d, ok := t.next(t.o.l.now()); ok {
			timer.Reset(d)
		}
	}
}

// end deletes expired records. Records that it fails to delete become due again.
func (t *ttls) end(ctx context.Context, expired []*fsmpb.RecordRef) {
	if len(expired) == 0 {
		return
	}
	for more := true; more; {
		res, err := t.o.submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_ExpireRecords{ExpireRecords: &fsmpb.ExpireRecords{Records: expired}}})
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

// record commits the ages of records. A failure only makes the records live longer under the next
// owner.
func (t *ttls) record(ctx context.Context, aged []*fsmpb.RecordRef) {
	for more := len(aged) > 0; more; {
		res, err := t.o.submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_AgeRecords{AgeRecords: &fsmpb.AgeRecords{Records: aged}}})
		if more = err == nil && res.GetMore(); more {
			// Skip the finished records, which would otherwise be read again with their values.
			aged = aged[res.GetNumber():]
		}
	}
}

// next returns how long the loop may sleep. It returns false if there is no timer.
func (t *ttls) next(now time.Duration) (time.Duration, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.order.next()
	if at == never {
		return 0, false
	}
	return max(at-now, 0), true
}

// load starts timers for the records that existed when the ownership began. Records written since
// then already have timers. Records deleted since then are detected when their timers are due.
func (t *ttls) load() {
	now := t.o.l.now()
	t.o.l.machine.Load().Expiring(func(r fsm.Timed, err error) bool {
		if err != nil { // The state is unreadable, so the state machine will fail at its next entry.
			t.o.l.g.n.aside().Error("records with a TTL cannot be read", "shard", t.o.l.g.id, "err", err)
			return false
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if x := t.m[string(r.Key)]; x == nil || x.mod < r.Mod {
			t.enterLocked(string(r.Key), r.Mod, r.TTL, r.Age, now)
		}
		return true
	})
}

func (t *ttls) dropLocked(x *ttl) {
	t.order.remove(x)
	delete(t.m, x.key)
}

// changed updates the timer of a changed record. It is called from an apply worker, and reads the
// clock only for a record with a TTL.
func (t *ttls) changed(e fsm.Event, now func() time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x := t.m[string(e.Name)]; x != nil {
		t.dropLocked(x)
	}
	if e.TTL > 0 {
		t.enterLocked(string(e.Name), e.Revision, e.TTL, 0, now())
	}
}

func (t *ttls) enterLocked(key string, mod Revision, length, age, now time.Duration) {
	if old := t.m[key]; old != nil {
		t.dropLocked(old)
	}
	x := &ttl{key: key, mod: mod, length: length, age: age, since: now}
	t.m[key] = x
	first := t.order.next()
	t.order.put(x, x.next())
	if x.at < first {
		select {
		case t.wake <- struct{}{}:
		default:
		}
	}
}

// due returns the records to delete and those whose age should be recorded. A record that still
// exists is returned again later.
func (t *ttls) due(now time.Duration) (expired, aged []*fsmpb.RecordRef) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(expired)+len(aged) < pageRecords {
		x, ok := t.order.due(now)
		if !ok {
			break
		}
		ref := &fsmpb.RecordRef{Key: []byte(x.key), Mod: uint64(x.mod)}
		if now < x.end() {
			x.aged(now)
			ref.Age = int64(x.age)
			aged = append(aged, ref)
			t.order.put(x, x.next())
		} else {
			expired = append(expired, ref)
			t.order.put(x, now+ttlRetry)
		}
	}
	return expired, aged
}

// handOver records the ages of a limited number of records before a handover. Records with the
// largest unrecorded fraction of their TTL come first. It takes no longer than a release may take.
func (t *ttls) handOver(ctx context.Context, most int) {
	ctx, cancel := context.WithTimeout(ctx, 2*t.o.l.g.n.c.ElectionTimeout)
	defer cancel()
	now := t.o.l.now()
	all := t.unrecorded(now)
	for some := range slices.Chunk(all[:min(len(all), most)], agedAtOnce) {
		t.record(ctx, t.refs(some, now))
		if ctx.Err() != nil {
			return
		}
	}
}

// refs returns references to the records with their current ages, and marks those ages as recorded.
func (t *ttls) refs(some []ttl, now time.Duration) []*fsmpb.RecordRef {
	t.mu.Lock()
	defer t.mu.Unlock()
	aged := make([]*fsmpb.RecordRef, len(some))
	for i, x := range some {
		aged[i] = &fsmpb.RecordRef{Key: []byte(x.key), Mod: uint64(x.mod), Age: int64(x.ageAt(now))}
		if y := t.m[x.key]; y != nil && y.mod == x.mod {
			y.aged(now)
		}
	}
	return aged
}

// unrecorded returns copies of the timers whose age is worth recording, ordered by the unrecorded
// fraction of the TTL, largest first.
func (t *ttls) unrecorded(now time.Duration) []ttl {
	t.mu.Lock()
	all := make([]ttl, 0, len(t.m))
	for _, x := range t.m {
		if now-x.since >= minAging {
			all = append(all, *x)
		}
	}
	t.mu.Unlock()
	part := func(x ttl) float64 { return float64(now-x.since) / float64(x.length) }
	slices.SortFunc(all, func(a, b ttl) int { return cmp.Compare(part(b), part(a)) })
	return all
}
