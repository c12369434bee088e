package gcra

import (
	"slices"
	"time"
)

// maxOverlays limits the overlays of one key. A further rate replaces the oldest.
const maxOverlays = 4

// An overlay is a key's bucket for callers whose whole burst is less than the key has used at another
// rate. It starts empty, and forgets any debt beyond that. The shared bucket must keep the debt, or
// the callers with the larger burst would get their tokens back again and again.
//
// Every grant is charged to all buckets of the key. Together they therefore still allow at most the
// largest burst plus the highest rate. Overlays end when the shared bucket is full.
type overlay struct {
	rate   Rate
	bucket Bucket
}

// Take is Bucket.Take for a bucket that the table has. It returns the bucket that decided. No caller
// may reserve tokens further ahead than maxAhead. A caller that gets tokens sets the bucket's rate.
func (t *Table) Take(id ID, r Rate, n int64, now, ahead, maxAhead time.Duration) (decided Bucket, ok bool) {
	shared := t.buckets[id]
	if len(t.overlays) > 0 && shared.FullAt() <= now {
		delete(t.overlays, id)
	}
	shared, ok = shared.Take(r, n, now, ahead)
	decided = shared
	if ok && n > 0 {
		shared = shared.rebase(r, now)
		// Reserved tokens stay due at the rate that granted them. A lower rate could delay them beyond maxAhead.
		if decided.Delay(r.Burst, 0, now) == 0 {
			decided = shared
		}
	}
	var own *overlay
	if !ok || n == 0 {
		own = t.soonerOverlay(id, shared, r, max(n, 1), now, maxAhead)
	}
	if own != nil {
		own.bucket, ok = own.bucket.Take(r, n, now, ahead)
		decided = own.bucket
		if ok {
			shared.Used = min(shared.Used+n, saturated)
		}
	}
	for _, o := range t.overlays[id] {
		if ok && n > 0 && o != own {
			o.charge(n, now, decided.Delay(r.Burst, 0, now))
		}
	}
	t.Put(id, shared, now)
	return decided, ok
}

// soonerOverlay returns the overlay for r if that has n tokens sooner than the shared bucket, or nil.
func (t *Table) soonerOverlay(id ID, shared Bucket, r Rate, n int64, now, maxAhead time.Duration) *overlay {
	all := t.overlays[id]
	sooner := func(b Bucket) bool { return b.Delay(r.Burst, n, now) < shared.Delay(r.Burst, n, now) }
	switch i := slices.IndexFunc(all, func(o *overlay) bool { return o.rate == r }); {
	case i >= 0 && sooner(all[i].bucket):
		return all[i]
	case i >= 0, shared.Delay(r.Burst, 0, now) <= maxAhead, !sooner(r.Empty(now)):
		return nil
	}
	if t.overlays == nil {
		t.overlays = map[ID][]*overlay{}
	}
	o := &overlay{r, r.Empty(now)}
	t.overlays[id] = append(all[max(len(all)+1-maxOverlays, 0):], o)
	return o
}

// charge takes n tokens that another bucket has granted, and that are due after a delay. At worst, the
// overlay is empty when they are due.
func (o *overlay) charge(n int64, now, delay time.Duration) {
	r := o.rate
	b, _ := o.bucket.Take(r, 0, now, 0)
	delay = max(delay, b.Delay(r.Burst, 0, now))
	b.Used += n
	if b.Delay(r.Burst, 0, now) > delay {
		regained, _ := mulDiv(int64(delay), r.Count, int64(r.Per))
		b = r.Empty(now)
		b.Used += regained + 1
		b.Since -= b.Delay(r.Burst, 0, now) - delay
	}
	o.bucket = b
}
