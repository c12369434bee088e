package stress

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/node"
)

// perTxn is the number of records that one transaction of a fill writes.
const perTxn = 100

// drive calls op from Callers goroutines, Count times in all or else for the duration For. Each
// caller starts at most one call per Every.
func drive(ctx context.Context, a args, op func(ctx context.Context, caller, i int) error) (result, error) {
	var mu sync.Mutex // guards r
	var r result
	var next atomic.Int64
	began := time.Now()
	g, ctx := errgroup.WithContext(ctx)
	for caller := range a.Callers {
		g.Go(func() error { // stops when the calls are done or one fails
			count, worst := 0, time.Duration(0)
			for i := int(next.Add(1)) - 1; i < a.Count || a.Count == 0 && (count == 0 || time.Since(began) < a.For); i = int(next.Add(1)) - 1 {
				at := time.Now()
				if err := op(ctx, caller, i); err != nil {
					return err
				}
				count, worst = count+1, max(worst, time.Since(at))
				if a.Every > 0 {
					sleep(ctx, a.Every-time.Since(at))
				}
			}
			mu.Lock()
			defer mu.Unlock()
			r.Count, r.Worst = r.Count+count, max(r.Worst, worst)
			return nil
		})
	}
	err := g.Wait()
	r.Took = time.Since(began)
	return r, err
}

func key(prefix string, i int) string { return fmt.Sprintf("%s%07d", prefix, i) }

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// put has each caller rewrite its own record with Bytes of new data, in Shards by turns if any are
// given.
func (m *member) put(ctx context.Context, s *node.Shard, a args) (result, error) {
	return drive(ctx, a, func(ctx context.Context, caller, i int) error {
		to := s
		if len(a.Shards) > 0 {
			to = m.ShardAt(a.Shards[i%len(a.Shards)])
		}
		_, err := to.Put(ctx, key(a.Prefix, caller), random(a.Bytes), nil)
		return err
	})
}

// burst starts Count puts of one value at once. All must succeed, however long they wait for room.
func burst(ctx context.Context, s *node.Shard, a args) (result, error) {
	value := random(a.Bytes)
	ctx, cancel := context.WithTimeout(ctx, scenarioTimeout)
	defer cancel()
	return drive(ctx, args{Callers: a.Count, Count: a.Count}, func(ctx context.Context, _, _ int) error {
		_, err := s.Put(ctx, a.Prefix, value, nil)
		return err
	})
}

// fill writes Count records, numbered in steps of Stride. Other is a revision that has them all.
func fill(ctx context.Context, s *node.Shard, a args) (result, error) {
	return fillWith(ctx, s, a, func() *node.PutOptions { return nil })
}

func fillWith(ctx context.Context, s *node.Shard, a args, options func() *node.PutOptions) (result, error) {
	r, err := drive(ctx, args{Callers: 8, Count: (a.Count + perTxn - 1) / perTxn}, func(ctx context.Context, _, i int) error {
		var ops []node.Op
		for k := i * perTxn; k < min((i+1)*perTxn, a.Count); k++ {
			ops = append(ops, node.PutOp(key(a.Prefix, k*max(a.Stride, 1)), random(64), options()))
		}
		_, err := s.Txn(ctx, node.Txn{Then: ops})
		return err
	})
	if err != nil {
		return r, err
	}
	at, err := s.Put(ctx, "filled", nil, nil)
	return result{Count: a.Count, Other: int(at), Took: r.Took}, err
}

// listAt lists the Count records at Revision.
func listAt(ctx context.Context, s *node.Shard, a args) (r result, err error) {
	began := time.Now()
	l, err := s.List(ctx, a.Prefix, &node.ListOptions{At: node.Revision(a.Revision)})
	if err != nil {
		return r, err
	}
	for _, err := range l.All() {
		if err != nil {
			return r, err
		}
		r.Count++
	}
	r.Took = time.Since(began)
	return r, wantCount(r.Count, a.Count)
}

func wantCount(got, want int) error {
	if got != want {
		return fmt.Errorf("got %d records, want %d", got, want)
	}
	return nil
}

// transact has each caller rewrite Count records in every transaction.
func transact(ctx context.Context, s *node.Shard, a args) (result, error) {
	r, err := drive(ctx, args{Callers: a.Callers, For: a.For}, func(ctx context.Context, caller, _ int) error {
		ops := make([]node.Op, a.Count)
		for k := range ops {
			ops[k] = node.PutOp(key(a.Prefix, caller*a.Count+k), random(64), nil)
		}
		_, err := s.Txn(ctx, node.Txn{Then: ops})
		return err
	})
	r.Count *= a.Count
	return r, err
}

// growLog adds Count entries of 512 KiB to the Raft log without changing the state.
func growLog(ctx context.Context, s *node.Shard, a args) (result, error) {
	x := node.Txn{If: []node.Cond{node.KeyExists("absent")}, Then: []node.Op{node.PutOp("absent", make([]byte, 512<<10), nil)}}
	return drive(ctx, args{Callers: 2, Count: a.Count}, func(ctx context.Context, _, _ int) error {
		_, err := s.Txn(ctx, x)
		return err
	})
}

// deleteAll deletes the Count records under Prefix.
func deleteAll(ctx context.Context, s *node.Shard, a args) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, scenarioTimeout)
	defer cancel()
	began := time.Now()
	n, _, err := s.DeletePrefix(ctx, a.Prefix)
	return result{Count: int(n), Took: time.Since(began)}, errors.Join(err, wantCount(int(n), a.Count))
}

// expire writes Count records that all expire after For, and measures the time from then until a
// watch has seen the last deletion.
func expire(ctx context.Context, s *node.Shard, a args) (result, error) {
	due := time.Now().Add(a.For)
	first, err := s.Put(ctx, "filled", nil, nil)
	if err != nil {
		return result{}, err
	}
	_, err = fillWith(ctx, s, a, func() *node.PutOptions { return &node.PutOptions{TTL: max(time.Until(due), time.Second)} })
	if err != nil {
		return result{}, err
	}
	_, err = awaitDeletes(ctx, s, a, first)
	return result{Count: a.Count, Took: time.Since(due)}, err
}

// awaitDeletes watches until Count records are deleted, and returns in how many revisions.
func awaitDeletes(ctx context.Context, s *node.Shard, a args, from node.Revision) (revisions int, err error) {
	deleted, last := 0, node.Revision(math.MaxInt64)
	for e, err := range s.Watch(ctx, a.Prefix, &node.WatchOptions{From: from}) {
		if err != nil {
			return 0, err
		}
		if e.Type != node.EventDelete {
			continue
		}
		if e.Revision != last {
			revisions, last = revisions+1, e.Revision
		}
		deleted++
		if deleted == a.Count {
			break
		}
	}
	return revisions, nil
}

// watch starts Count watches, and returns when each has delivered a first event.
func (m *member) watch(ctx context.Context, s *node.Shard, a args) (result, error) {
	from, err := s.Put(ctx, a.Prefix, nil, nil)
	if err != nil {
		return result{}, err
	}
	counts := make([]atomic.Int64, a.Count)
	total := func() (n int) {
		for i := range counts {
			n += int(counts[i].Load())
		}
		return n - a.Count
	}
	stop := background(func(ctx context.Context) {
		_, _ = drive(ctx, args{Callers: a.Count, Count: a.Count}, func(ctx context.Context, _, i int) error {
			for _, err := range s.Watch(ctx, a.Prefix, &node.WatchOptions{From: from}) {
				if err == nil { // A watch that ends early shows in the number of events.
					counts[i].Add(1)
				}
			}
			return nil
		})
	})
	m.stopWatches = func(events int) result {
		for until := time.Now().Add(5 * time.Second); total() < events && time.Now().Before(until); {
			time.Sleep(10 * time.Millisecond)
		}
		defer stop()
		return result{Count: total()}
	}
	for total() < 0 && sleep(ctx, 10*time.Millisecond) {
	}
	return result{}, ctx.Err()
}

// unwatch gives the watches up to 5 s to deliver Count events, ends them, and counts their events.
func (m *member) unwatch(_ context.Context, _ *node.Shard, a args) (result, error) {
	return m.stopWatches(a.Count), nil
}

// disk returns the size of the node's directory in bytes.
func (m *member) disk(context.Context, *node.Shard, args) (r result, err error) {
	err = filepath.WalkDir(m.dir, func(_ string, d fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = d.Info()
		}
		if err == nil {
			r.Count += int(info.Size())
		} else if errors.Is(err, fs.ErrNotExist) { // A compaction has deleted the file.
			return nil
		}
		return err
	})
	return r, err
}
