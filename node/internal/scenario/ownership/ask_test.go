//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A question reaches the function of its topic on the named node, and each failure has its error.
func TestNode_Ask(t *testing.T) {
	harness.Run(t, 2, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitReady()
		a, b := c.Node(0), c.Node(1)
		echo := func(_ context.Context, from string, question []byte) ([]byte, error) {
			if len(question) == 0 {
				return nil, errors.New("empty question")
			}
			return append([]byte(from), question...), nil
		}
		remove, err := b.Answer("echo", echo)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.Answer("echo", echo); !errors.Is(err, node.ErrConflict) {
			t.Errorf("second Answer: got %v, want ErrConflict", err)
		}
		for _, from := range []*node.Node{a, b} {
			if got, err := from.Ask(t.Context(), b.ID(), "echo", []byte("!")); err != nil || string(got) != from.ID()+"!" {
				t.Errorf("got %q, %v, want %q", got, err, from.ID()+"!")
			}
		}
		if _, err := a.Ask(t.Context(), b.ID(), "echo", nil); err == nil || !strings.Contains(err.Error(), "empty question") {
			t.Errorf("got %v, want the function's error", err)
		}
		if _, err := a.Ask(t.Context(), b.ID(), "echo", make([]byte, 4<<20+1)); !errors.Is(err, node.ErrTooLarge) {
			t.Errorf("long question: got %v, want ErrTooLarge", err)
		}
		remove()
		if _, err := a.Ask(t.Context(), b.ID(), "echo", []byte("!")); !errors.Is(err, node.ErrNotFound) {
			t.Errorf("after remove: got %v, want ErrNotFound", err)
		}
	})
}

// Shutdown runs the hooks while the node works, and then waits for declared work under a lock.
func TestNode_OnShutdown(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitReady()
		n, failure := c.Node(0), errors.New("the hook failed")
		remove, _ := n.OnShutdown(func(context.Context) error {
			t.Error("a removed hook ran")
			return nil
		})
		remove()
		n.OnShutdown(func(ctx context.Context) error {
			if _, err := n.ShardAt(1).Put(ctx, "k", nil, nil); err != nil {
				t.Errorf("write in a hook: %v", err)
			}
			if _, err := n.OnShutdown(func(context.Context) error { return nil }); !errors.Is(err, node.ErrClosed) {
				t.Errorf("late hook: got %v, want ErrClosed", err)
			}
			return failure
		})
		l, err := n.ShardAt(1).Lock(t.Context(), "l", nil)
		if err != nil {
			t.Fatal(err)
		}
		end, err := l.BeginWork()
		if err != nil {
			t.Fatal(err)
		}
		held := make(chan error, 1)
		go func() {
			<-l.Done()
			time.Sleep(3 * time.Second)
			held <- l.Check()
			end()
		}()
		if err := n.Shutdown(t.Context()); !errors.Is(err, failure) {
			t.Errorf("Shutdown: got %v, want the hook's error", err)
		}
		select {
		case err := <-held:
			if err != nil {
				t.Errorf("during the work: got %v, want the lock to be held", err)
			}
		default:
			t.Errorf("Shutdown returned before the work ended: %v", <-held)
		}
	})
}
