package node_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

type limits struct{ Rate int }

func validLimits(l limits) error {
	if l.Rate < 0 {
		return fmt.Errorf("rate %d is negative", l.Rate)
	}
	return nil
}

// Values are encoded, decoded and validated in both directions. An invalid value is neither written
// nor returned as valid.
func TestTyped(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx := harness.Within(t, time.Minute)
		s := c.Node(harness.Others(c, c.AwaitOwner(1))[0]).ShardAt(1)
		l := node.Typed[limits]{Shard: s, Validate: validLimits}
		_, _, err := l.Get(ctx, "l")
		harness.WantErr(t, "no record", err, node.ErrNotFound)
		rev, err := l.Put(ctx, "l", limits{5}, nil)
		if err != nil {
			t.Fatal(err)
		}
		_, err = l.Put(ctx, "l", limits{-1}, nil)
		harness.WantErr(t, "a put that is not valid", err, node.ErrBadValue)
		harness.WantErr(t, "a put that is not valid", err, node.ErrInvalid)
		if v, r, err := l.Get(ctx, "l"); err != nil || v.Rate != 5 || r.Mod != rev {
			t.Errorf("got %+v at %d, %v, want 5 at %d", v, r.Mod, err, rev)
		}
		_, err = l.CompareAndSwap(ctx, "l", rev-1, limits{6}, nil)
		harness.WantErr(t, "a swap at another revision", err, node.ErrConflict)
		_, err = l.Update(ctx, "l", func(old limits, found bool) (limits, error) {
			if !found || old.Rate != 5 {
				t.Errorf("update got %+v, %v", old, found)
			}
			return limits{old.Rate + 1}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		stop := errors.New("no")
		_, err = l.Update(ctx, "new", func(_ limits, found bool) (limits, error) {
			if found {
				t.Error("a key without a record was found")
			}
			return limits{}, stop
		})
		harness.WantErr(t, "an update that gives up", err, stop)
		for _, bad := range []string{"{", `{"Rate":-3}`, ""} {
			harness.MustPut(t, s, "l", bad)
			v, r, err := l.Get(ctx, "l")
			harness.WantErr(t, fmt.Sprintf("a value of %q", bad), err, node.ErrBadValue)
			if v.Rate != 0 || string(r.Value) != bad {
				t.Errorf("a bad value: got %+v, record %q", v, r.Value)
			}
			_, err = l.Update(ctx, "l", func(limits, bool) (limits, error) { return limits{1}, nil })
			harness.WantErr(t, "an update of a bad value", err, node.ErrBadValue)
		}
		text := node.Typed[int]{
			Shard:  s,
			Encode: func(n int) ([]byte, error) { return []byte(strconv.Itoa(n)), nil },
			Decode: func(b []byte) (int, error) { return strconv.Atoi(string(b)) },
		}
		if _, err := s.Add(ctx, "n", 41); err != nil {
			t.Fatal(err)
		}
		if _, err := text.Update(ctx, "n", func(n int, _ bool) (int, error) { return n + 1, nil }); err != nil {
			t.Fatal(err)
		}
		if n, _, err := text.Get(ctx, "n"); err != nil || n != 42 {
			t.Errorf("another codec: got %d, %v, want 42", n, err)
		}
	})
}

// A Live value follows its record on every kind of node. It keeps the last valid value while the
// record is invalid, returns to the initial value on deletion, and ignores keys that only share its
// prefix. It ends with its context and reports that.
func TestTyped_Live(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(nil)
		c.AwaitReady()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s := c.Node(0).ShardAt(1)
		harness.MustPut(t, s, "l", `{"Rate":1}`)
		harness.MustPut(t, s, "l2", `{"Rate":99}`)
		for _, i := range harness.UnderRace([]int{0, 1, 2, 3}, []int{0, 3}) {
			live, err := node.Typed[limits]{Shard: c.Node(i).ShardAt(1), Validate: validLimits}.Live(ctx, "l", limits{-7})
			if err != nil {
				t.Fatalf("node %d (remote %d): %v", i, remote, err)
			}
			want := func(what string, rate int, bad bool) {
				t.Helper()
				time.Sleep(2 * time.Second)
				if v, err := live.Load(), live.Err(); v.Rate != rate || errors.Is(err, node.ErrBadValue) != bad || !bad && err != nil {
					t.Errorf("node %d: %s: got %+v, %v, want %d, bad %v", i, what, v, err, rate, bad)
				}
			}
			want("at first", 1, false)
			changed := live.Changed()
			rev := harness.MustPut(t, s, "l", `{"Rate":2}`)
			<-changed
			want("after a put", 2, false)
			harness.MustPut(t, s, "l", "nonsense")
			want("after a bad put", 2, true)
			if live.Revision() != rev {
				t.Errorf("node %d: the last good value is of revision %d, want %d", i, live.Revision(), rev)
			}
			harness.MustPut(t, s, "l2", "nonsense")
			want("after a put of another key", 2, true)
			if _, err := s.Delete(ctx, "l"); err != nil {
				t.Fatal(err)
			}
			want("after a delete", -7, false)
			harness.MustPut(t, s, "l", `{"Rate":1}`)
			want("after a new put", 1, false)
			if i == 0 {
				short, stop := context.WithCancel(ctx)
				ended, err := node.Typed[limits]{Shard: s}.Live(short, "l", limits{})
				if err != nil {
					t.Fatal(err)
				}
				stop()
				time.Sleep(time.Second)
				harness.WantErr(t, "after its ctx ended", ended.Err(), context.Canceled)
				if v := ended.Load(); v.Rate != 1 {
					t.Errorf("after its ctx ended: got %+v, want the last value", v)
				}
			}
		}
	})
}

// Decode is called only for the key's own values, never for keys that share its prefix.
func TestTyped_Live_DecodesNoOtherKeys(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s := c.Node(0).ShardAt(1)
		var asked atomic.Pointer[string] // the last other value
		quota := node.Typed[string]{Shard: s, Decode: func(b []byte) (string, error) {
			if v := string(b); v != "1" && v != "2" {
				asked.Store(&v)
			}
			return string(b), nil
		}}
		harness.MustPut(t, s, "quota", "1")
		harness.MustPut(t, s, "quota-note", "listed")
		live, err := quota.Live(ctx, "quota", "")
		if err != nil {
			t.Fatal(err)
		}
		changed := live.Changed()
		harness.MustPut(t, s, "quota-note", "changed")
		harness.MustPut(t, s, "quota", "2")
		<-changed
		if v := live.Load(); v != "2" {
			t.Errorf("got %q, want 2", v)
		}
		if v := asked.Load(); v != nil {
			t.Errorf("Decode was given %q, the value of another key", *v)
		}
	})
}

// A Live value reads only its own record, however much is stored under keys that share its prefix.
func TestTyped_Live_ListsNoOtherKeys(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		harness.MustPut(t, c.Node(0).ShardAt(1), "l", "1")
		for k := range 2 {
			harness.MustPut(t, c.Node(0).ShardAt(1), fmt.Sprint("l", k), string(make([]byte, 500<<10)))
		}
		s := c.Node(remote).ShardAt(1)
		c.Delay(remote, 0, 100*time.Millisecond, 0) // for each 256 KiB
		if !harness.Has(t, s, "l") {                // now they are connected
			t.Fatal("there is no record")
		}
		began := time.Now()
		live, err := node.Typed[int]{Shard: s}.Live(ctx, "l", 0)
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); live.Load() != 1 || took > 300*time.Millisecond {
			t.Errorf("got %d after %v, want 1 after one round trip of 200ms", live.Load(), took)
		}
	})
}
