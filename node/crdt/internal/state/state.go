package state

import (
	"cmp"
	"slices"
	"time"
)

// A Kind selects the rules by which entries make up a value.
type Kind string

// The kinds.
const (
	Counter Kind = "counter"
	Set     Kind = "set"
)

// MaxKeyBytes is the maximum length of a key.
const MaxKeyBytes = 1024

// Config describes one replica. Only Kind must be the same on all replicas.
type Config struct {
	Kind     Kind
	Writer   uint64 // unique, and not zero
	Lifetime time.Duration
	// The limits apply to local writes. A merge ignores them, or replicas could not converge.
	MaxKeys, MaxEntries int
}

// A State is one replica of a value. Its methods take the monotonic time since the replica was
// created. It is not safe for concurrent use.
type State struct {
	config  Config
	self    *writer
	writers map[uint64]*writer
	active  map[uint64]*writer // includes every writer that an entry refers to
	items   map[string]*item

	keys       int // items whose value is not zero
	entries    int
	serial     uint64 // of the newest entry
	changes    uint64
	nextExpiry time.Duration // no entry expires earlier
	nextForget time.Duration
}

// An item is a key with at least one entry.
type item struct {
	key     string
	value   int64    // a counter's sum; in a set, 1 if the element is present
	entries []*entry // sorted by compareIdentity
}

// An entry is the stored form of a crdtpb.Entry.
type entry struct {
	item      *item
	writer    *writer
	clock     *writer // the target of a tombstone, and otherwise the writer
	tombstone bool
	slot, seq uint64
	value     int64
	deadline  time.Duration
	serial    uint64 // breaks ties in the indexes
}

// New returns an empty replica.
func New(c Config) *State {
	s := &State{config: c, writers: map[uint64]*writer{}, active: map[uint64]*writer{}, items: map[string]*item{}, nextExpiry: never}
	s.self = s.observe(c.Writer, 0, 0)
	return s
}

// Value returns a counter's sum for the key. For a set, it returns 1 if the key is present.
func (s *State) Value(key string, now time.Duration) int64 {
	if it := s.item(key, now); it != nil {
		return it.value
	}
	return 0
}

// A Pair is a key and its value.
type Pair struct {
	Key   string
	Value int64
}

// Pairs returns the keys whose value is not zero, in no order.
func (s *State) Pairs(now time.Duration) []Pair {
	all := make([]Pair, 0, s.Len(now))
	for _, it := range s.items {
		if it.value != 0 {
			all = append(all, Pair{it.key, it.value})
		}
	}
	return all
}

// Len returns the number of keys whose value is not zero.
func (s *State) Len(now time.Duration) int {
	s.Expire(now, s.entries)
	return s.keys
}

// Entries returns the number of entries, including tombstones.
func (s *State) Entries() int { return s.entries }

// Config returns the configuration of the replica.
func (s *State) Config() Config { return s.config }

// Changes returns a number that grows whenever the value of a key changes.
func (s *State) Changes() uint64 { return s.changes }

// item returns the key's item without expired entries, or nil.
func (s *State) item(key string, now time.Duration) *item {
	it := s.items[key]
	if it != nil && now >= s.nextExpiry {
		s.expireItem(it, now)
		return s.items[key]
	}
	return it
}

// put stores e unless it has expired or is not newer than the stored version.
func (s *State) put(key string, e entry, now time.Duration) {
	if e.expiry() <= now {
		return
	}
	e.item = s.item(key, now)
	if e.item == nil {
		e.item = &item{key: key}
		s.items[key] = e.item
	}
	it, added := e.item, e.value
	switch i, found := it.search(&e); {
	case !found:
		s.serial++
		e.serial = s.serial
		it.entries = slices.Insert(it.entries, i, &e)
		s.index(&e)
	case it.entries[i].seq < e.seq:
		old := it.entries[i]
		added -= old.value
		e.serial = old.serial
		s.unindex(old)
		*old = e
		s.index(old)
	default:
		return
	}
	s.revalue(it, added)
}

// revalue updates an item after the sum of its entries' values has changed by added.
func (s *State) revalue(it *item, added int64) {
	value := it.value + added
	if s.config.Kind == Set {
		value = 0
		if slices.ContainsFunc(it.entries, (*entry).isLiveAdd) {
			value = 1
		}
	}
	switch {
	case value == it.value:
		return
	case value == 0:
		s.keys--
	case it.value == 0:
		s.keys++
	}
	it.value = value
	s.changes++
}

func (it *item) search(e *entry) (int, bool) {
	return slices.BinarySearchFunc(it.entries, e, compareIdentity)
}

// compareIdentity returns 0 for versions of one entry. An add sorts just before its tombstones.
func compareIdentity(a, b *entry) int {
	return cmp.Or(cmp.Compare(a.clock.id, b.clock.id), cmp.Compare(a.slot, b.slot), cmp.Compare(a.remover(), b.remover()))
}

// remover returns the writer of a tombstone, and 0 for other entries.
func (e *entry) remover() uint64 {
	if e.tombstone {
		return e.writer.id
	}
	return 0
}

func (e *entry) isLiveAdd() bool { return !e.tombstone && e.removedBy() == nil }

// removedBy returns a tombstone that removes e, or nil.
func (e *entry) removedBy() *entry {
	if e.tombstone {
		return nil
	}
	i, _ := e.item.search(e)
	for _, t := range e.item.entries[i+1:] {
		if !t.tombstone || t.clock != e.clock {
			break
		}
		if uint64(t.value) >= e.seq {
			return t
		}
	}
	return nil
}
