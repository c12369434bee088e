package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

const customers, defaultShards = 100, 16

// fault stands for a fault in the program's own code. The README's quote calls it.
var fault func(customer string) error

// runProgram runs the README's set-up on one node.
func runProgram(t *testing.T, shards int, f func(t *testing.T, n *node.Node, start func())) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 1, &nodetest.Options{Shards: shards})
		c.AwaitSettled()
		t.Cleanup(func() { time.Sleep(10 * time.Second) }) // A slow fault ignores the end of the test.
		f(t, c.Node(0), func() {
			if err := setUp(t.Context(), &testApp{c.Node(0), t.Context()}); err != nil {
				t.Fatal(err)
			}
		})
	})
}

// A testApp takes the place of app.App, which needs real sockets.
type testApp struct {
	Node *node.Node
	ctx  context.Context
}

func (a *testApp) Go(f func(context.Context) error) { go f(a.ctx) } // Stops with the test.

// A bad customer and a held lock neither starve nor hurry the other customers of their shards.
func TestBadCustomerAndHeldLock(t *testing.T) {
	const bad, locked = "customer-7", "customer-25" // in a large and in a small shard
	fault = func(customer string) error {
		if customer == bad {
			return errors.New("bad data")
		}
		return nil
	}
	runProgram(t, defaultShards, func(t *testing.T, n *node.Node, start func()) {
		if _, err := n.Shard(locked).Lock(t.Context(), locked, nil); err != nil {
			t.Fatal(err)
		}
		start()
		time.Sleep(40 * time.Second) // A round takes 3 s, or 4 s with the held lock.
		for i := range customers {
			customer := fmt.Sprint("customer-", i)
			r, _ := n.Shard(customer).Get(t.Context(), customer)
			if customer != bad && customer != locked && (r.Version < 9 || r.Version > 14) {
				t.Errorf("%s: got %d quotes, want 9 to 14", customer, r.Version)
			}
		}
		if h, err := n.Health(t.Context()); err != nil || h.Verdict != node.VerdictHealthy {
			t.Errorf("got %s, %q, %v, want a healthy cluster", h.Verdict, h.Problems, err)
		}
	})
}

// If every quote fails, the callback of every shard fails. A single callback that kept running would let a
// broken release pass its probes.
func TestBrokenRelease(t *testing.T) {
	for _, c := range []struct {
		shards int
		delay  time.Duration
	}{
		{defaultShards, 0},
		{defaultShards, 3 * time.Second}, // Most whole rounds would last over 10 s.
		{48, 0},                          // Some shards have no customer.
	} {
		fault = func(string) error {
			time.Sleep(c.delay)
			return errors.New("wrong password")
		}
		runProgram(t, c.shards, func(t *testing.T, n *node.Node, start func()) {
			start()
			time.Sleep(time.Minute)
			want := fmt.Sprintf("the callback of Own keeps failing for shard 1 and %d more", c.shards-1)
			h, err := n.Health(t.Context())
			if got := fmt.Sprint(h.Warnings); err != nil || !strings.Contains(got, want) {
				t.Errorf("%d shards, failures after %v: got the warnings %s, %v, want %q", c.shards, c.delay, got, err, want)
			}
		})
	}
}
