package owner

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// revoking is the TTL of a lease whose revocation has begun, and must be finished.
const revoking = 0

// A lease ends at its deadline, by this node's monotonic clock.
type lease struct {
	ttl      int64 // in seconds
	deadline time.Time
	keys     map[string]struct{}
}

func (l lease) expired(now time.Time) bool { return l.ttl == revoking || !now.Before(l.deadline) }

// A leaseTable has the leases of a keyspace, and the records that are attached to them.
//
// Writes do not wait for the scan that finds those records. Until it ends, leaseOf has every key
// that was written or deleted, even without a lease, so that the scan cannot undo a later write.
type leaseTable struct {
	mu       sync.Mutex // guards the fields below
	leases   map[int64]lease
	leaseOf  map[string]int64
	scanning bool
}

func newLeaseTable() *leaseTable {
	return &leaseTable{leases: map[int64]lease{}, leaseOf: map[string]int64{}, scanning: true}
}

// add adds a lease whose TTL counts from start.
func (t *leaseTable) add(id, ttl int64, start time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leases[id] = lease{ttl, start.Add(time.Duration(ttl) * time.Second), map[string]struct{}{}}
}

func (t *leaseTable) remove(id int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.leases, id)
}

// get returns a lease without its keys.
func (t *leaseTable) get(id int64) (_ lease, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l, found := t.leases[id]
	l.keys = nil
	return l, found
}

// accepts reports whether keys may be attached to a lease.
func (t *leaseTable) accepts(id int64) bool {
	l, found := t.get(id)
	return found && l.ttl != revoking
}

// renew restarts a lease and returns its TTL. It returns zero for an unknown or expired lease.
func (t *leaseTable) renew(id int64) (ttl int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	l, found := t.leases[id]
	if !found || l.expired(now) {
		return 0
	}
	l.deadline = now.Add(time.Duration(l.ttl) * time.Second)
	t.leases[id] = l
	return l.ttl
}

// ids returns the leases that match, in the order of their deadlines.
func (t *leaseTable) ids(match func(lease) bool) (ids []int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, l := range t.leases {
		if match(l) {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b int64) int { return t.leases[a].deadline.Compare(t.leases[b].deadline) })
	return ids
}

// keys returns the sorted keys of a lease's records.
func (t *leaseTable) keys(id int64) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.leases[id].keys))
}

// attach notes a committed change. The ID is zero if the record has no lease, or was deleted.
func (t *leaseTable) attach(key string, id int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.attachLocked(key, id)
}

// attachScanned notes a record that the scan has found.
func (t *leaseTable) attachScanned(key string, id int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, changed := t.leaseOf[key]; !changed && id != 0 {
		t.attachLocked(key, id)
	}
}

func (t *leaseTable) attachLocked(key string, id int64) {
	delete(t.leases[t.leaseOf[key]].keys, key)
	l, leased := t.leases[id]
	if leased {
		l.keys[key] = struct{}{}
	}
	if leased || t.scanning {
		t.leaseOf[key] = id
	} else {
		delete(t.leaseOf, key)
	}
}

func (t *leaseTable) endScan() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.scanning = false
	maps.DeleteFunc(t.leaseOf, func(_ string, id int64) bool { return id == 0 })
}
