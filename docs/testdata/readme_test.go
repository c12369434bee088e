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

const customerCount, defaultShards = 100, 16

// fault stands for a fault in the program's own code. The README's Do calls it.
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

// A bad customer and a slow customer neither starve nor hurry the other customers of their shards.
func TestBadAndSlowCustomers(t *testing.T) {
	const bad, slow = "customer-7", "customer-25" // in a large and in a small shard
	fault = func(customer string) error {
		switch customer {
		case bad:
			return errors.New("bad data")
		case slow:
			time.Sleep(8 * time.Second)
		}
		return nil
	}
	runProgram(t, defaultShards, func(t *testing.T, n *node.Node, start func()) {
		start()
		time.Sleep(40 * time.Second)
		for i := range customerCount {
			customer := fmt.Sprint("customer-", i)
			r, _ := n.Shard(customer).Get(t.Context(), customer)
			if customer != bad && customer != slow && (r.Version < 13 || r.Version > 15) {
				t.Errorf("%s: got %d quotes, want 13 to 15", customer, r.Version)
			}
		}
		h, err := n.Health(t.Context())
		if err != nil || h.Verdict != node.VerdictHealthy || !strings.Contains(fmt.Sprint(h.Warnings), `"customer-25" and 1 more`) {
			t.Errorf("got %s, %q, %q, %v, want a healthy cluster that names the customers", h.Verdict, h.Problems, h.Warnings, err)
		}
	})
}

// If every quote fails, every shard with customers fails. A single shard that seemed to work would let a
// broken release pass its probes.
func TestBrokenRelease(t *testing.T) {
	for _, c := range []struct {
		shards int
		delay  time.Duration
	}{
		{defaultShards, 0},
		{defaultShards, 3 * time.Second},
		{48, 0}, // Some shards have no customer.
	} {
		fault = func(string) error {
			time.Sleep(c.delay)
			return errors.New("wrong password")
		}
		runProgram(t, c.shards, func(t *testing.T, n *node.Node, start func()) {
			start()
			time.Sleep(time.Minute)
			const want = `all keys of loop "quotes" keep failing`
			h, err := n.Health(t.Context())
			if got := fmt.Sprint(h.Problems); err != nil || !strings.Contains(got, want) {
				t.Errorf("%d shards, failures after %v: got the problems %s, %v, want %q", c.shards, c.delay, got, err, want)
			}
		})
	}
}
