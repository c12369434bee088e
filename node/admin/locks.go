package admin

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strconv"
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	listedParties = 100 // holders of a lock in a listing, and likewise its waiters
	summaryLocks  = 10  // length of the lists in a LockSummary
	itemOverhead  = 100 // approximate bytes of an item's JSON without its texts
)

// A Lock is a lock or semaphore that is in use; see [node.LockInfo].
type Lock struct {
	Shard   int  `json:"shard"`
	Name    Text `json:"name"`
	Permits int  `json:"permits,omitempty"`
	// Holders and Waiters have the first 100 each, or 10,000 if the prefix is the lock's whole name.
	Holders []Party `json:"holders"`
	Waiters []Party `json:"waiters"`
	Holding int     `json:"holding"` // number of holders, up to 10,000
	Waiting int     `json:"waiting"` // number of waiters
	// Closed is the token of a dead holder whose lock-delay keeps the lock unavailable.
	Closed node.Token `json:"closed,omitempty,string"`
	// Library marks a lock of oarlock's own packages, such as a pool's partition.
	Library bool `json:"library,omitempty"`
}

// A Party is a holder of a lock or a waiter for it.
type Party struct {
	Node   string     `json:"node"` // name
	Token  node.Token `json:"token,omitempty,string"`
	Age    Seconds    `json:"age_seconds"` // a lower bound
	Shared bool       `json:"shared,omitempty"`
	Value  Text       `json:"value,omitempty"` // only with Query.Values
}

// A LockSummary describes all locks of the cluster. With many locks it may be up to 10 s old.
type LockSummary struct {
	Locks       int            `json:"locks"`
	Contended   int            `json:"contended"` // locks that have waiters
	Waiters     int            `json:"waiters"`
	Closed      int            `json:"closed"`       // locks in a lock-delay
	ByNode      map[string]int `json:"by_node"`      // holds by node name
	MostWaiters []Lock         `json:"most_waiters"` // at most 10
	Oldest      []Lock         `json:"oldest"`       // at most 10
	Unavailable []int          `json:"unavailable,omitempty"`
	// Service counts only the service's locks, without those that have [Lock.Library]. MostWaiters
	// and Oldest list only these.
	Service *LockCounts `json:"service,omitempty"`
}

// LockCounts are the counts of a [LockSummary] for some of its locks.
type LockCounts struct {
	Locks     int `json:"locks"`
	Contended int `json:"contended"`
	Waiters   int `json:"waiters"`
	Closed    int `json:"closed"`
}

// Locks returns a page of the locks that are held, awaited or in a lock-delay.
func (c *Client) Locks(ctx context.Context, q Query) (Page[Lock], error) {
	return get[Page[Lock]](ctx, c, "locks", q.values())
}

// LockSummary counts the locks of all shards.
func (c *Client) LockSummary(ctx context.Context) (LockSummary, error) {
	return get[LockSummary](ctx, c, "lock-summary", nil)
}

// ForceRelease ends the grant with the given token; see [node.Shard.ForceRelease]. w must select a
// shard.
func (c *Client) ForceRelease(ctx context.Context, w Where, name string, t node.Token) error {
	return post(ctx, c, "force-release", w.values("name", name, "token", strconv.FormatUint(uint64(t), 10)))
}

// RequestRevoke asks a lock's holders to release it; see [node.Shard.RequestRevoke]. w must select
// a shard.
func (c *Client) RequestRevoke(ctx context.Context, w Where, name string) error {
	return post(ctx, c, "request-revoke", w.values("name", name))
}

func (l Lock) position() position { return position{l.Shard, string(l.Name)} }

func (l Lock) size() int {
	size := itemOverhead + len(l.Name)
	for _, p := range slices.Concat(l.Holders, l.Waiters) {
		size += itemOverhead + len(p.Value)
	}
	return size
}

// age returns the age of the oldest hold.
func (l Lock) age() (oldest Seconds) {
	for _, p := range l.Holders {
		oldest = max(oldest, p.Age)
	}
	return oldest
}

func (c *call) locks() (Page[Lock], error) { return c.listLocks(true) }

func (c *call) listLocks(withLibrary bool) (Page[Lock], error) {
	prefix, waiting, values := c.query.Get("prefix"), c.flag("waiting"), c.flag("values")
	return listing[node.LockInfo, Lock]{
		read: func(ctx context.Context, s *node.Shard, after string) iter.Seq2[node.LockInfo, error] {
			return s.LocksAfter(ctx, prefix, after)
		},
		convert: func(shard int, l node.LockInfo) (Lock, bool) {
			filteredOut := waiting && l.Waiting == 0 || !withLibrary && reserved(l.Name)
			if filteredOut {
				return Lock{}, false
			}
			return lockOf(shard, l, l.Name == prefix, values), true
		},
	}.page(c)
}

func lockOf(shard int, l node.LockInfo, allParties, values bool) Lock {
	parties := func(from []node.LockParty) []Party {
		if !allParties {
			from = from[:min(len(from), listedParties)]
		}
		to := make([]Party, len(from))
		for i, p := range from {
			to[i] = Party{Node: p.Member.Label(), Token: p.Token, Age: seconds(p.Age), Shared: p.Shared}
			if values {
				to[i].Value = Text(p.Value)
			}
		}
		return to
	}
	return Lock{
		Shard: shard, Name: Text(l.Name), Permits: l.Permits, Closed: l.Closed, Library: reserved(l.Name),
		Holders: parties(l.Holders), Waiters: parties(l.Waiters), Holding: len(l.Holders), Waiting: l.Waiting,
	}
}

func (c *call) summarizeLocks() (LockSummary, error) {
	shards := c.selectedShards()
	if c.err != nil {
		return LockSummary{}, c.err
	}
	return c.lockSummary.get(c.ctx(), func(ctx context.Context) (LockSummary, error) {
		sum := LockSummary{ByNode: map[string]int{}, MostWaiters: []Lock{}, Oldest: []Lock{}, Service: &LockCounts{}}
		var mu sync.Mutex // guards sum
		errs := syncx.Map(shards, func(s *node.Shard) error {
			read := func(ctx context.Context) iter.Seq2[node.LockInfo, error] { return s.Locks(ctx, "") }
			return scan(ctx, c.patience(), read, func(l node.LockInfo) bool {
				mu.Lock()
				defer mu.Unlock()
				sum.add(s.ID(), l)
				return true
			})
		})
		for i, err := range errs {
			if err != nil {
				sum.Unavailable = append(sum.Unavailable, shards[i].ID())
				if !errors.Is(err, node.ErrNoQuorum) || len(sum.Unavailable) == len(shards) {
					return LockSummary{}, err
				}
			}
		}
		return sum, nil
	})
}

func (s *LockSummary) add(shard int, info node.LockInfo) {
	l := lockOf(shard, info, false, false)
	all := LockCounts{s.Locks, s.Contended, s.Waiters, s.Closed}
	all.add(l)
	s.Locks, s.Contended, s.Waiters, s.Closed = all.Locks, all.Contended, all.Waiters, all.Closed
	for _, p := range info.Holders {
		s.ByNode[p.Member.Label()]++
	}
	if l.Library {
		return
	}
	s.Service.add(l)
	if l.Waiting > 0 {
		s.MostWaiters = rank(s.MostWaiters, l, func(l Lock) float64 { return float64(l.Waiting) })
	}
	if l.Holding > 0 {
		s.Oldest = rank(s.Oldest, l, func(l Lock) float64 { return float64(l.age()) })
	}
}

func (n *LockCounts) add(l Lock) {
	n.Locks++
	n.Waiters += l.Waiting
	if l.Waiting > 0 {
		n.Contended++
	}
	if l.Closed != 0 {
		n.Closed++
	}
}

// rank inserts l into the list of the locks with the highest scores, if it belongs there.
func rank(top []Lock, l Lock, score func(Lock) float64) []Lock {
	at, _ := slices.BinarySearchFunc(top, l, func(a, b Lock) int {
		return cmp.Or(cmp.Compare(score(b), score(a)), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Shard, b.Shard))
	})
	top = slices.Insert(top, at, l)
	return top[:min(len(top), summaryLocks)]
}

func (c *call) forceRelease() error {
	c.required("token")
	s, name, token := c.requiredShard(), c.required("name"), c.number("token")
	if c.err != nil {
		return c.err
	}
	return s.ForceRelease(c.ctx(), name, node.Token(token))
}

func (c *call) requestRevoke() error {
	s, name := c.requiredShard(), c.required("name")
	if c.err != nil {
		return c.err
	}
	return s.RequestRevoke(c.ctx(), name)
}

// lock returns the lock that the request names.
func (c *call) lock() (Lock, error) {
	s, name := c.requiredShard(), c.required("name")
	if c.err != nil {
		return Lock{}, c.err
	}
	return lockNamed(c.ctx(), s, name)
}
