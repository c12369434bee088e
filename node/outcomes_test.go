//go:build integration

package node_test

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Every exported error is classified by whether a write that failed with it may have been applied.
// A new error must be added here.
//
// See http://jepsen.io/analyses/redpanda-21.10.1.
func TestErrors_EveryOneIsClassified(t *testing.T) {
	const (
		notDone = "not done"
		unknown = "may be done"
		never   = "no error of a write"
	)
	classes := map[string]string{
		"ErrClosed": notDone, "ErrLost": notDone, "ErrHandedOver": never, "ErrUnknown": unknown, "ErrNotHeld": notDone, "ErrFenced": notDone, "ErrHeld": notDone,
		"ErrAlreadyDone": notDone, "ErrCompacted": never, "ErrConflict": notDone, "ErrNotFound": notDone, "ErrBadValue": notDone, "ErrTooLarge": notDone,
		"ErrInvalid": notDone, "ErrNoQuorum": notDone, "ErrOverloaded": notDone, "ErrNoSpace": notDone, "ErrForeignCluster": notDone, "ErrDirLocked": never, "ErrRemoved": never,
		"ErrBadBackup": never, "ErrJobsHeld": notDone, "ErrDirUnusable": never, "ErrNoAddress": never, "ErrQuorumLost": never,
	}
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			v, ok := n.(*ast.ValueSpec)
			if !ok {
				return true
			}
			for _, name := range v.Names {
				if strings.HasPrefix(name.Name, "Err") {
					found++
					if classes[name.Name] == "" {
						t.Errorf("%s is not classified", name.Name)
					}
				}
			}
			return true
		})
	}
	if found != len(classes) {
		t.Errorf("the package has %d exported errors, %d are classified", found, len(classes))
	}
}

// A write reports its true outcome at each stage of failure. If it could not be sent, it is not
// done. If it was proposed without a result, it is unknown. If only the reply was lost, it is
// retried, applied once, and succeeds.
//
// See http://jepsen.io/analyses/redpanda-21.10.1.
func TestErrors_OutcomeAtEachStage(t *testing.T) {
	writes := map[string]func(context.Context, *node.Shard, string) error{
		"put": func(ctx context.Context, s *node.Shard, key string) error {
			_, err := s.Put(ctx, key, []byte("1"), nil)
			return err
		},
		"swap": func(ctx context.Context, s *node.Shard, key string) error {
			_, err := s.CompareAndSwap(ctx, key, 0, []byte("1"), nil)
			return err
		},
		"txn": func(ctx context.Context, s *node.Shard, key string) error {
			_, err := s.Txn(ctx, node.Txn{If: []node.Cond{node.KeyAbsent(key)}, Then: []node.Op{node.PutOp(key, []byte("1"), nil)}})
			return err
		},
		"add": func(ctx context.Context, s *node.Shard, key string) error { _, err := s.Add(ctx, key, 1); return err },
		"update": func(ctx context.Context, s *node.Shard, key string) error {
			_, err := s.Update(ctx, key, func(old []byte) ([]byte, error) { return append(old, '1'), nil })
			return err
		},
	}
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		i := harness.Others(h.Cluster, owner)[0]
		s := h.Node(i).ShardAt(1)
		version := func(key string) int64 {
			t.Helper()
			r, err := s.Get(harness.Within(t, 30*time.Second), key)
			if err != nil && !errors.Is(err, node.ErrNotFound) {
				t.Fatal(err)
			}
			return r.Version
		}
		harness.MustPut(t, s, "first", "") // the session is there
		h.Isolate(i)
		time.Sleep(20 * time.Second) // its connections are known to be broken: what is sent on one before may arrive later
		for name, write := range writes {
			err := write(harness.Within(t, time.Second), s, name+"/cut")
			harness.WantErr(t, name+" that is cut off", err, node.ErrNoQuorum)
			harness.WantErr(t, name+" that is cut off", err, context.DeadlineExceeded)
		}
		h.Heal()
		time.Sleep(30 * time.Second)
		for name := range writes {
			if n := version(name + "/cut"); n != 0 {
				t.Errorf("%s that failed as not done: version %d", name, n)
			}
		}

		for name, write := range writes {
			owner = h.AwaitOwner(1)
			lost := 0
			h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
				err := next()
				if harness.WritesTo(e, name+"/answer") && lost == 0 {
					lost++
					return fmt.Errorf("the answer is lost: %w", context.DeadlineExceeded)
				}
				return err
			})
			if err := write(harness.Within(t, 20*time.Second), s, name+"/answer"); err != nil || lost != 1 {
				t.Errorf("%s whose answer is lost: got %v, %d lost", name, err, lost)
			}
			if n := version(name + "/answer"); n != 1 {
				t.Errorf("%s whose answer is lost: version %d, want 1", name, n)
			}

			stuck := harness.NewBreakpoint()
			h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
				if harness.WritesTo(e, name+"/stuck") {
					stuck.Block(e)
				}
				return next()
			})
			err := write(harness.Within(t, time.Second), s, name+"/stuck")
			harness.WantErr(t, name+" that is proposed and not heard of", err, node.ErrUnknown)
			h.Gates[owner].OnPropose(nil)
			stuck.Release()
			time.Sleep(2 * time.Second)
		}
		time.Sleep(30 * time.Second)
		for name := range writes {
			if n := version(name + "/stuck"); n > 1 {
				t.Errorf("%s of unknown outcome: version %d", name, n)
			}
		}
	})
}

// A shard's revision never falls: not in a listing whose newest record was deleted, nor after
// compaction, a change of owner or a restart of all nodes. A watch that resumes from it misses
// nothing.
//
// See https://github.com/hashicorp/consul/pull/2621.
func TestShard_RevisionsOnlyRise(t *testing.T) {
	harness.RunGated(t, harness.ShortHistory, func(t *testing.T, h *harness.Gated) {
		s := h.Node(harness.Others(h.Cluster, h.AwaitOwner(1))[0]).ShardAt(1)
		last := node.Revision(0)
		rises := func(what string) {
			t.Helper()
			l, err := s.List(harness.Within(t, time.Minute), "a/", nil)
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			if l.Revision < last {
				t.Errorf("%s: revision %d after %d", what, l.Revision, last)
			}
			last = l.Revision
		}
		harness.MustPut(t, s, "a/1", "")
		m := h.Mirror(s, "a/", nil)
		time.Sleep(time.Second)
		last = harness.MustPut(t, s, "a/2", "")
		rises("after a put")
		gone, err := s.Delete(t.Context(), "a/2")
		if err != nil || gone <= last {
			t.Errorf("delete: revision %d after %d, %v", gone, last, err)
		}
		rises("after the newest went")
		if last != gone {
			t.Errorf("a listing without the newest record shows revision %d, want %d", last, gone)
		}
		for i := range 300 {
			last = harness.MustPut(t, s, "b", fmt.Sprint(i))
		}
		time.Sleep(harness.TrimDelay)
		rises("after a compaction")
		owner := h.AwaitOwner(1)
		h.Kill(owner)
		rises("at another owner")
		h.Restart(owner)
		h.AwaitReady()
		if n, _ := m.Events(); n != 2 || m.Err() != nil {
			t.Errorf("a watch was told %d events, want 2; %v", n, m.Err())
		}
		m.Stop()
		for i := range 3 {
			h.Kill(i)
		}
		for i := range 3 {
			h.Restart(i)
		}
		h.AwaitReady()
		s = h.Node(0).ShardAt(1)
		rises("after all were restarted")
		m = h.Mirror(s, "a/", &node.WatchOptions{From: last + 1})
		harness.MustPut(t, s, "a/3", "")
		time.Sleep(time.Second)
		if n, _ := m.Events(); n != 1 {
			t.Errorf("a watch from there was told %d events, want 1; %v", n, m.Err())
		}
	})
}
