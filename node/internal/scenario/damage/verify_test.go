//go:build integration

package damage_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/node/nodetest"
)

// wantReported checks that node 2 is named for its damage, and that nothing else has happened to it.
func (s *site) wantReported(text string) {
	s.t.Helper()
	time.Sleep(3 * time.Second)
	h := health(s.t, s.Node(0))
	if h.Verdict != node.VerdictDegraded || h.FailureTolerance != 1 || len(h.Problems) != 1 {
		s.t.Fatalf("got %s, tolerance %d and %q; want degraded, 1 and one problem", h.Verdict, h.FailureTolerance, h.Problems)
	}
	for _, part := range []string{"node node-2: ", text, ": take a backup"} {
		if !strings.Contains(h.Problems[0], part) {
			s.t.Errorf("got %q, want %q in it", h.Problems[0], part)
		}
	}
	for _, probe := range []string{"/livez", "/readyz"} {
		harness.WantStatus(s.t, "the damaged node", s.Node(2), probe, http.StatusOK)
	}
}

// The scrub after the start finds a flipped bit that nobody reads, unless it is turned off. A comparison
// does not stumble over that bit.
func TestScrub(t *testing.T) {
	for _, off := range []bool{false, true} {
		t.Run(fmt.Sprint("Off=", off), func(t *testing.T) {
			runSite(t, func(c *node.Config) { c.NoDailyVerify = off }, func(t *testing.T, s *site) {
				table, id := s.coldTable(), s.Node(2).ID()
				s.must(flipped.apply(table, 0.5))
				time.Sleep(time.Minute)
				if !off {
					s.wantReported(filepath.Base(table))
				} else if h := health(t, s.Node(2)); h.Verdict != node.VerdictHealthy {
					t.Errorf("got %q, want no scrub", h.Problems)
				}
				if r := verify(t, s.Node(1)); !slices.Equal(r.Damaged, []string{id}) || r.ShardsCompared != 2 {
					t.Errorf("got %+v, want node 2 damaged and the others compared", r)
				}
				s.wantReported(filepath.Base(table))
				s.replace(2, id)
				s.wantThreeGoodCopies()
			})
		})
	}
}

// Files without which the database would not open again are missed within a minute, without a scrub.
func TestLostMetadata(t *testing.T) {
	runSite(t, func(c *node.Config) { c.NoDailyVerify = true }, func(t *testing.T, s *site) {
		for _, prefix := range []string{"marker.format-version", "MANIFEST"} {
			s.must(os.Remove(s.files(2, "state/"+prefix+"*")[0]))
			time.Sleep(20 * time.Second)
			s.wantReported(prefix)
		}
	})
}

// forge changes a value on node 2 under valid checksums.
func (s *site) forge() {
	harness.MustPut(s.t, s.Node(0).ShardAt(1), "balance", "the true value")
	time.Sleep(time.Second)
	s.Close(2)
	guard := storage.NewGuard(hclog.NewNullLogger(), nil)
	db, err := pebble.Open(filepath.Join(s.dir(2), "state"), &pebble.Options{FS: guard.FS(vfs.Default), Logger: guard})
	s.must(err)
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{fsm.KeyPrefix}, UpperBound: []byte{fsm.KeyPrefix + 1}})
	s.must(err)
	for it.First(); it.Valid(); it.Next() {
		s.must(db.Set(it.Key(), bytes.ReplaceAll(it.Value(), []byte("the true"), []byte("the fake")), pebble.NoSync))
	}
	s.must(errors.Join(it.Close(), db.Close()))
	s.Restart(2)
	s.AwaitReady()
}

// The replica that differs is named until it is replaced, also after its restart and after a check that
// could not compare it.
func TestCompare_Difference(t *testing.T) {
	runSite(t, nil, func(t *testing.T, s *site) {
		s.forge()
		id := s.Node(2).ID()
		r := verify(t, s.Node(2))
		if !slices.Equal(r.Damaged, []string{id}) {
			t.Errorf("got %+v, want node 2 damaged", r)
		}
		if last, err := s.Node(1).LastVerified(t.Context()); !last.Equal(r.Ended) {
			t.Errorf("LastVerified: got %v, %v, want %v", last, err, r.Ended)
		}
		s.wantReported("shard 1 differs from the majority")
		s.Close(2)
		if r := verify(t, s.Node(0)); len(r.Damaged) > 0 || len(r.Skipped) != 1 {
			t.Errorf("without node 2: got %+v, want only that node skipped", r)
		}
		s.Restart(2)
		time.Sleep(5 * time.Second)
		s.wantReported("shard 1 differs from the majority")
		s.replace(2, id)
		s.wantThreeGoodCopies()
	})
}

// The cluster compares its replicas by itself, but only once the last check is a day old.
func TestCompare_Daily(t *testing.T) {
	if harness.Scale(0, 1) == 0 {
		t.Skip("the nightly run covers this test, which takes hours of virtual time")
	}
	runSite(t, nil, func(t *testing.T, s *site) {
		s.forge()
		time.Sleep(62 * time.Minute)
		s.wantReported("shard 1 differs from the majority")
		for i := range 3 {
			s.restart(i)
		}
		time.Sleep(62 * time.Minute)
		if last, err := s.Node(0).LastVerified(t.Context()); err != nil || time.Since(last) < time.Hour {
			t.Errorf("got a check at %v, %v; want none in the second hour", last, err)
		}
	})
}

// Busy replicas are compared at one index, and a replica that lags is not compared. A client can
// coordinate, and canceled checks leave nothing behind.
func TestCompare_BusyAndLagging(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		c.PinOwner(1, 0)
		c.AwaitOwnedBy(1, 0)
		for range 6 {
			ctx, cancel := context.WithCancel(t.Context())
			_, err := c.Node(3).Verify(ctx, &node.VerifyOptions{Progress: func(node.VerifyProgress) { cancel() }})
			cancel()
			harness.WantErr(t, "a canceled check", err, context.Canceled)
		}
		c.Delay(0, 2, 20*time.Millisecond, 20*time.Millisecond)
		harness.Concurrently(4, func(k int) {
			for range 5 {
				if k > 0 {
					harness.Fill(t, c.Node(0).ShardAt(1), 30)
				} else if r := verify(t, c.Node(3)); r.ShardsCompared != 2 || len(r.Problems)+len(r.Skipped) > 0 {
					t.Errorf("under load: got %+v, want all replicas equal", r)
				}
			}
		})
		c.Drop(0, 2)
		defer c.Heal()
		r := verify(t, c.Node(3))
		if len(r.Damaged) > 0 || !strings.Contains(fmt.Sprint(r.Skipped), "1: the replica lags") {
			t.Errorf("got %+v, want a replica of shard 1 skipped", r)
		}
	})
}
