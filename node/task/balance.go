package task

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// A balance decides on which worker each key of a set with PerKey should end up. The best workers stay
// within one key of each other, and as few keys move as possible. Hashes of the set and the key break
// ties, so that small sets do not gather on the same workers. A tie alone moves no key.
//
// A worker gives up the key that arrived last. In a rollout, each new worker thus gets the keys of the
// worker that has just left, and no key moves more than twice.
//
// A balance is for fixed workers. It follows the changes of single keys without visiting the other keys,
// which package assign cannot do.
type balance struct {
	set     string
	workers map[string]registration
	shares  map[string]*share // by UUID, for the workers that should have keys
	// closed has the keys that workers with a restriction try or keep. They take no part in the balance.
	closed []*share
	tiers  map[string]int
	// allLeaving means that the workers keep their keys, and only share the keys without a worker.
	allLeaving bool

	keys    map[string]*plannedKey
	touched []*plannedKey // since the last call of revise
}

// A plannedKey is a key in a balance.
type plannedKey struct {
	name     string
	hash     uint64
	stored   storedAssignment
	runnable bool
	target   *share // nil if the key has no worker
}

// A share is the keys that should end up on one worker. Both lists are sorted by arrival.
type share struct {
	worker   string
	held     []*plannedKey // the worker is their holder
	incoming []*plannedKey
}

// A reassignment replaces the assignment that has a revision. A zero assignment deletes the record.
type reassignment struct {
	key      string
	revision node.Revision
	next     taskstore.Assignment
}

func newBalance(set string, workers map[string]registration, tiers map[string]int) *balance {
	b := &balance{set: set, workers: workers, tiers: tiers, shares: map[string]*share{}, keys: map[string]*plannedKey{}}
	b.allLeaving = !slices.ContainsFunc(slices.Collect(maps.Values(workers)), registration.stays)
	rank := func(id string) int { return workers[id].Restriction.Rank(tiers[id]) }
	best := math.MaxInt
	for id, r := range workers {
		if r.stays() || b.allLeaving {
			b.shares[id] = &share{worker: id}
			best = min(best, rank(id))
		}
		if r.stays() && r.Restriction.Closed {
			b.closed = append(b.closed, &share{worker: id})
		}
	}
	slices.SortFunc(b.closed, func(x, y *share) int { return cmp.Compare(x.worker, y.worker) })
	maps.DeleteFunc(b.shares, func(id string, _ *share) bool { return rank(id) > best })
	return b
}

// update gives the balance the stored state of a key. A key may be updated once before each revise.
func (b *balance) update(key string, runnable bool, stored storedAssignment) {
	if former := b.keys[key]; former != nil {
		former.moveTo(nil)
		delete(b.keys, key)
	}
	k := &plannedKey{name: key, hash: keyHash(b.set, key), stored: stored, runnable: runnable}
	b.touched = append(b.touched, k)
	if !runnable {
		return
	}
	b.keys[key] = k
	target := b.shares[stored.Holder]
	if next := b.shares[stored.Next]; next != nil && !b.allLeaving { // A leaving worker claims nothing.
		target = next
	}
	k.moveTo(cmp.Or(b.pinnedTo(k), target))
}

func keyHash(set, key string) uint64 { return xxhash.Sum64String(set + "/" + key) }

// pinnedTo returns the share of the closed worker that tries or keeps a key, or nil.
func (b *balance) pinnedTo(k *plannedKey) *share {
	for _, s := range b.closed {
		r, tier := b.workers[s.worker].Restriction, b.tiers[s.worker]
		if r.Tries(tier, k.hash) || k.stored.Holder == s.worker && r.Keeps(tier, k.hash) {
			return s
		}
	}
	return nil
}

// revise returns the assignments that should change. Their keys must be updated before the next call.
func (b *balance) revise() (changes []reassignment) {
	slices.SortFunc(b.touched, byHash)
	for _, k := range b.touched {
		if k.runnable && k.target == nil {
			k.moveTo(b.smallest(k))
		}
	}
	if !b.allLeaving {
		b.evenOut()
	}
	b.callOffNeedless()

	slices.SortFunc(b.touched, byHash)
	for _, k := range slices.Compact(b.touched) {
		next := b.assignmentOf(k)
		obsolete := k.target == nil && k.stored.revision != 0 // An unreadable record equals the zero value.
		if next != k.stored.Assignment || obsolete {
			changes = append(changes, reassignment{k.name, k.stored.revision, next})
		}
	}
	b.touched = nil
	return changes
}

// evenOut moves keys from the largest shares to the smallest.
func (b *balance) evenOut() {
	var last *plannedKey
	for from := b.largest(); from != nil; from = b.largest() {
		k := from.spare()
		to := b.smallest(k)
		if from.size()-to.size() <= 1 {
			b.keepTogether(last, k)
			return
		}
		k.moveTo(to)
		b.touched = append(b.touched, k)
		last = k
	}
}

// keepTogether lets k follow the last key to a new worker, if one departure has displaced both and the
// shares stay even. A worker that had one key more than its peers thus gets all of its keys back.
func (b *balance) keepTogether(last, k *plannedKey) {
	together := last != nil && k.displaced() && k.stored.displacedFrom == last.stored.displacedFrom
	if together && len(last.target.held) == 0 && last.target.size() < k.target.size() {
		k.moveTo(last.target)
		b.touched = append(b.touched, k)
	}
}

// callOffNeedless leaves a moving key with its holder if the shares are as even without the move. It
// skips displaced keys, or it would undo keepTogether.
func (b *balance) callOffNeedless() {
	for _, to := range b.shares {
		for _, k := range slices.Clone(to.incoming) {
			if holder := b.shares[k.stored.Holder]; holder != nil && holder.size() < to.size() && !k.displaced() {
				k.moveTo(holder)
				b.touched = append(b.touched, k)
			}
		}
	}
}

// smallest returns the share that should get a key, or nil if there are no workers.
func (b *balance) smallest(k *plannedKey) (best *share) {
	for _, s := range b.shares {
		if best == nil || cmp.Or(s.size()-best.size(), cmp.Compare(s.rank(k), best.rank(k))) < 0 {
			best = s
		}
	}
	return best
}

// largest returns the share that should give up a key, or nil if there are no keys.
func (b *balance) largest() (best *share) {
	for _, s := range b.shares {
		if s.size() == 0 {
			continue
		}
		if best == nil || cmp.Or(s.size()-best.size(), len(s.incoming)-len(best.incoming), byArrival(s.spare(), best.spare())) > 0 {
			best = s
		}
	}
	return best
}

// assignmentOf lets a registered holder serve a key until the key's target has claimed it.
func (b *balance) assignmentOf(k *plannedKey) taskstore.Assignment {
	if k.target == nil {
		return taskstore.Assignment{}
	}
	if _, serves := b.workers[k.stored.Holder]; serves && k.stored.Holder != k.target.worker {
		return taskstore.Assignment{Holder: k.stored.Holder, Next: k.target.worker}
	}
	return taskstore.Assignment{Holder: k.target.worker}
}

func (k *plannedKey) displaced() bool { return k.stored.displacedFrom != "" }

// moveTo changes the key's target, which may be nil.
func (k *plannedKey) moveTo(target *share) {
	if k.target != nil {
		keys, i := k.target.position(k)
		*keys = slices.Delete(*keys, i, i+1)
	}
	k.target = target
	if target != nil {
		keys, i := target.position(k)
		*keys = slices.Insert(*keys, i, k)
	}
}

func (s *share) size() int { return len(s.held) + len(s.incoming) }

// position returns the list in which a key belongs, and its index there.
func (s *share) position(k *plannedKey) (keys *[]*plannedKey, index int) {
	keys = &s.incoming
	if k.stored.Holder == s.worker {
		keys = &s.held
	}
	index, _ = slices.BinarySearchFunc(*keys, k, byArrival)
	return keys, index
}

// spare returns the key that the share gives up first. A key that has yet to arrive costs no further move.
func (s *share) spare() *plannedKey {
	if len(s.incoming) > 0 {
		return s.incoming[len(s.incoming)-1]
	}
	return s.held[len(s.held)-1]
}

// rank orders the workers for one key, as in rendezvous hashing.
func (s *share) rank(k *plannedKey) uint64 {
	var d xxhash.Digest
	d.ResetWithSeed(k.hash)
	_, _ = d.WriteString(s.worker) // A digest never fails.
	return d.Sum64()
}

// byArrival orders keys by the last write of their assignments, which is usually the holder's claim.
func byArrival(a, b *plannedKey) int {
	return cmp.Or(cmp.Compare(a.stored.revision, b.stored.revision), byHash(a, b))
}

func byHash(a, b *plannedKey) int {
	return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(a.name, b.name))
}
