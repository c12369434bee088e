package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// lagging returns a shard with a session. Its storage is up to date, and may lag from now on.
func lagging(t *testing.T, lag int) (*shard, Token) {
	t.Helper()
	s := owned(t)
	id := s.session("n")
	s.m.options.Lag = lag
	return s, id
}

// lazily is like do but skips the checks, which would flush. It reports whether storage lags
// afterwards.
func (s *shard) lazily(ops ...*fsmpb.Op) bool {
	s.t.Helper()
	s.index++
	done, err := s.m.Apply([]Entry{{s.index, encode(s.t, batchEntry(s.stamp, ops...))}})
	if err != nil || done[0].Err != nil {
		s.t.Fatalf("apply entry %d: %v, %+v", s.index, err, done)
	}
	s.last = done[0]
	stored, err := readApplied(s.db, s.m.keyspace.gen)
	if err != nil || s.m.Applied() != s.index || s.m.Lags() != (stored < s.index) {
		s.t.Fatalf("entry %d: applied %d, stored %d, %v, lags %v", s.index, s.m.Applied(), stored, err, s.m.Lags())
	}
	return s.m.Lags()
}

// Only writes of sessions, their holds and small records may be deferred. Data that readers look up
// only in storage is written immediately, along with everything before it.
func TestMachine_Lag_WhatWaits(t *testing.T) {
	for name, c := range map[string]struct {
		op    func(Token) *fsmpb.Op
		waits bool
	}{
		"Lock":     {func(id Token) *fsmpb.Op { return lockOp(id, 2, "y") }, true},
		"Permit":   {func(id Token) *fsmpb.Op { return permitOp(id, 2, "y", 2) }, true},
		"Renewal":  {func(id Token) *fsmpb.Op { return renewOp(id) }, true},
		"Put":      {func(Token) *fsmpb.Op { return putOp("k", "v") }, true},
		"LargePut": {func(Token) *fsmpb.Op { return putOp("k", string(make([]byte, 1<<19))) }, false},
		"TTL":      {func(Token) *fsmpb.Op { return ttlOp("k", "v", time.Minute) }, false},
		// Deletes a range, not a single key.
		"Compaction": {func(Token) *fsmpb.Op { return compactOp(maxPointDeletes + 3) }, false},
		"Job":        {func(id Token) *fsmpb.Op { return jobOp(id, 2, "j") }, false},
		"Release":    {func(id Token) *fsmpb.Op { return releaseOp(id, time.Second) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			s, id := lagging(t, 1<<20)
			for range maxPointDeletes + 2 {
				s.raw(batchEntry(s.stamp, putOp("k", "v")))
			}
			checkMirror(t, s.m)
			s.lazily(lockOp(id, 1, "x"))
			if got := s.lazily(c.op(id)); got != c.waits {
				t.Errorf("got lags %v, want %v", got, c.waits)
			}
			checkMirror(t, s.m)
		})
	}
}

// Storage never lags by more than the limit, however short the entries are.
func TestMachine_Lag_Bounded(t *testing.T) {
	const entries = 10
	s, id := lagging(t, entries*entryBytes)
	for i := 1; i <= 3*entries; i++ {
		if got, want := s.lazily(renewOp(id)), i%entries != 0; got != want {
			t.Fatalf("entry %d: got lags %v, want %v", i, got, want)
		}
	}
}

// The number of unwritten record changes that readers must scan is bounded too.
func TestMachine_Lag_BoundedChanges(t *testing.T) {
	s, _ := lagging(t, 1<<20)
	if !s.lazily(slices.Repeat([]*fsmpb.Op{putOp("k", "v")}, maxPendingEdits)...) || s.lazily(putOp("k", "v")) {
		t.Errorf("the storage was not written to at change %d", maxPendingEdits+1)
	}
}

// A lock that is acquired and released between two flushes is neither written nor deleted. The same
// holds for its result.
func TestMachine_Lag_BriefLock(t *testing.T) {
	s, id := lagging(t, 1<<20)
	s.lazily(lockOp(id, 1, "x"))
	s.lazily(by(id, 2, 1, unlockOp(id, 2, "x", s.last.Results[0].Token)))
	if x := s.m.uncommitted; s.last.Results[0].Status != fsmpb.Result_OK || !x.batch.Empty() || len(x.behind.claimants) > 0 || len(x.behind.results) != 1 {
		t.Errorf("got %v, %d keys, %d claimants and %d results to write, want the last result alone", s.last.Results[0], x.batch.Count(), len(x.behind.claimants), len(x.behind.results))
	}
}

// An operation that takes the whole state gets all of it, including deferred writes.
func TestMachine_Lag_Ends(t *testing.T) {
	for name, end := range map[string]func(*Machine) error{
		"Flush":   (*Machine).Flush,
		"Sync":    (*Machine).Sync,
		"Hash":    func(m *Machine) error { _, err := m.Hash(); return err },
		"Prepare": func(m *Machine) error { stream(t, m); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			s, id := lagging(t, 1<<20)
			s.lazily(lockOp(id, 1, "x"))
			if err := end(s.m); err != nil || s.m.Lags() {
				t.Fatalf("got %v, lags %v", err, s.m.Lags())
			}
			checkMirror(t, s.m)
		})
	}
}

// The deferred writes of a state are not written into the state that replaces it.
func TestMachine_Lag_Restore(t *testing.T) {
	s, id := lagging(t, 1<<20)
	before := stream(t, s.m)
	s.lazily(lockOp(id, 1, "x"), putOp("k", "v"))
	if err := s.m.Restore(bytes.NewReader(before), nil); err != nil {
		t.Fatal(err)
	}
	if rec, err := s.m.Get([]byte("k")); !errors.Is(err, ErrNotFound) {
		t.Errorf("got %+v, %v, want ErrNotFound", rec, err)
	}
	s.lazily(lockOp(id, 1, "y"))
	if got := s.grants(); len(got) != 1 {
		t.Errorf("got the grants %q, want one", got)
	}
	checkMirror(t, s.m)
}

// A failed machine has lost its deferred writes, and never reports them as durable.
func TestMachine_Lag_Failed(t *testing.T) {
	s, id := lagging(t, 1<<20)
	s.lazily(lockOp(id, 1, "x"))
	if err := s.db.Set(s.m.keyspace.gen.recordKey(nil, []byte("k")), []byte("damaged"), nil); err != nil {
		t.Fatal(err)
	}
	_, err := s.m.Apply([]Entry{{s.index + 1, encode(t, batchEntry(s.stamp, lockOp(id, 2, "y"), putOp("k", "v")))}})
	if synced := s.m.Sync(); !errors.Is(err, ErrFailed) || !errors.Is(synced, ErrFailed) {
		t.Errorf("got %v from Apply and %v from Sync, want ErrFailed", err, synced)
	}
	if st, _, err := load(s.db, s.m.keyspace.gen, Version); err != nil || len(st.locks) > 0 {
		t.Errorf("got %d locks in the storage, %v, want none", len(st.locks), err)
	}
}

// A log of mostly locks and puts gives the same results and the same state however far the storage
// lags, through crashes, restarts and snapshots.
func TestMachine_Lag_Replay(t *testing.T) {
	for seed := range underRace[uint64](6, 2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			g := newGenerator(t, seed)
			g.rarely = func(op *fsmpb.Op) bool {
				switch op.Kind.(type) {
				case *fsmpb.Op_DeletePrefix, *fsmpb.Op_Add, *fsmpb.Op_Txn, *fsmpb.Op_ExpireRecords, *fsmpb.Op_AgeRecords, *fsmpb.Op_Compact, *fsmpb.Op_Sweep:
					return true
				}
				return op.GetLock().GetKind() == fsmpb.Lock_JOB
			}
			ref, es, want := g.log(300)
			p := &replica{t: t, r: rand.New(rand.NewPCG(seed, 3)), id: 1, options: Options{Lag: 8 << 10 << (2 * seed)}}
			p.open(vfs.NewCrashableMem())
			defer func() { p.close() }()
			p.follow(ref, es, want)
			if p.lagged < 10 {
				t.Errorf("the storage lagged after %d calls only: the log tests nothing", p.lagged)
			}
		})
	}
}
