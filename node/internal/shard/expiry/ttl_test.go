package expiry

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// A record lives for its whole TTL on the slowest permitted clock, however often its age is
// recorded.
func TestTTL_Aged(t *testing.T) {
	const length = 100 * time.Second
	x := &ttlTimer{length: length}
	for x.nextCheck() < x.expiresAt() {
		x.markAgeRecorded(x.nextCheck())
	}
	if end := x.expiresAt(); end < owner.Stretch(length) {
		t.Errorf("it ends after %v of the owner's time, want %v", end, owner.Stretch(length))
	}
}

// A record expires even if its shard gets a new owner every day.
func TestTTL_ManyOwners(t *testing.T) {
	const day, length = 24 * time.Hour, 200 * 24 * time.Hour
	age := time.Duration(0)
	for days := 0; ; days++ {
		x := &ttlTimer{length: length, age: min(age, length)}
		if x.expiresAt() <= day {
			if days < 200 || days > 203 {
				t.Errorf("a record with a TTL of 200 days ends after %d", days)
			}
			return
		}
		if days > 300 {
			t.Fatalf("a record with a TTL of 200 days is there after %d", days)
		}
		age = x.ageAt(day)
	}
}

// A handover records the age of every record that has aged since it was last recorded. Records that
// would lose the largest fraction of their TTL come first.
func TestTTL_Unrecorded(t *testing.T) {
	const now, many = 10 * time.Second, 2 * fsm.MaxRefs
	x := ttlTimers{m: map[string]*ttlTimer{"young": {key: "young", length: time.Minute, since: now - minRecordedAge/2}}}
	for i := range many { // the second half was recorded 5 s ago
		key := fmt.Sprint(i)
		x.m[key] = &ttlTimer{key: key, length: 20*time.Second + time.Duration(i%(many/2))*time.Millisecond, since: time.Duration(i/(many/2)) * 5 * time.Second}
	}
	got := x.unrecorded(now)
	if len(got) != many {
		t.Fatalf("got %d records, want %d", len(got), many)
	}
	for i, r := range got {
		if r.key != fmt.Sprint(i) {
			t.Fatalf("place %d: got the record %s", i, r.key)
		}
	}
}
