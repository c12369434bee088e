package crdt_test

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt"
)

// Changed reports local writes, remote writes, expiry and the end, but not a renewal.
func TestChanged(t *testing.T) {
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		f.open(3*time.Second, 0, 1)
		for _, step := range []struct {
			name string
			do   func()
			want bool
		}{
			{"local add", func() { f.add(1, "a") }, true},
			{"renewal", func() { f.add(0, "a") }, false},
			{"remote remove", func() { f.sets[0].Remove("a") }, true},
			{"remote add", func() { f.add(0, "b") }, true},
			{"expiry", func() { time.Sleep(2700 * time.Millisecond) }, true},
			{"node closes", func() { f.Close(1) }, true},
			{"node is closed", func() {}, true},
		} {
			changed, got := f.sets[1].Changed(), false
			step.do()
			time.Sleep(200 * time.Millisecond)
			select {
			case <-changed:
				got = true
			default:
			}
			if got != step.want {
				t.Errorf("%s: got changed = %v, want %v", step.name, got, step.want)
			}
		}
	})
}

// Each refusal names its cause and changes nothing.
func TestErrors(t *testing.T) {
	withFleet(t, 1, func(t *testing.T, f *fleet) {
		n := f.Node(0)
		check := func(err, want error, text string) {
			t.Helper()
			if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want %v with %q", err, want, text)
			}
		}
		errOf := func(_ *crdt.Counter, err error) error { return err }
		c, err := crdt.NewCounter(n, "c", time.Hour, &crdt.Options{MaxKeys: 1})
		must(t, err)
		must(t, c.Add("k", 5))
		check(errOf(crdt.NewCounter(n, "c", time.Hour, nil)), node.ErrConflict, "already open")
		check(errOf(crdt.NewCounter(nil, "d", time.Hour, nil)), node.ErrInvalid, "node is nil")
		check(errOf(crdt.NewCounter(n, "", time.Hour, nil)), node.ErrInvalid, "name is empty")
		check(errOf(crdt.NewCounter(n, "d", 60, nil)), node.ErrInvalid, "60ns")
		check(errOf(crdt.NewCounter(n, "d", math.MaxInt64, nil)), node.ErrInvalid, "lifetime")
		check(errOf(crdt.NewCounter(n, "d", time.Hour, &crdt.Options{MaxKeys: -1})), node.ErrInvalid, "MaxKeys")
		check(c.Add("", 1), node.ErrInvalid, "key is empty")
		check(c.Add(strings.Repeat("k", 1025), 1), node.ErrTooLarge, "1025 bytes")
		check(c.Add("other", 1), crdt.ErrFull, "MaxKeys is 1")
		check(c.Add("other", 1), node.ErrTooLarge, `counter "c"`)
		check(c.Add("k", math.MaxInt64), node.ErrInvalid, "overflow")
		f.Close(0)
		check(c.Add("k", 1), node.ErrClosed, "add to")
		check(c.Sync(t.Context()), node.ErrClosed, "sync")
		check(c.Err(), node.ErrClosed, "")
		check(errOf(crdt.NewCounter(n, "d", time.Hour, nil)), node.ErrClosed, "open")
		c.Close()
		if c.Value("k") != 5 || c.Len() != 1 {
			t.Errorf("got the sum %d and %d keys, want 5 and 1", c.Value("k"), c.Len())
		}
	})
}
