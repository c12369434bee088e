package discovery_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Another node sees the instance with its defaults filled in. On cancellation the instance is
// delisted at once, and Register returns only after the linger time.
func TestRegister_ListsDelistsAndLingers(t *testing.T) {
	zoned := &nodetest.Options{Config: func(_ int, c *node.Config) { c.Zone = "east" }}
	withCluster(t, 2, zoned, func(t *testing.T, c *nodetest.Cluster) {
		n, l := c.Node(0), watch(t, c.Node(1), nil)
		s := discovery.Service{Name: "orders", Addr: "[::]:80", Tags: map[string]string{"version": "1"}}
		r := register(t, n, s, &discovery.RegisterOptions{Linger: 3 * time.Second})
		register(t, n, discovery.Service{Name: "orders-v2", Addr: "other:80"}, nil)

		host, _, _ := net.SplitHostPort(n.Addr())
		s.Addr, s.Weight = host+":80", 1
		await(t, l, s.Addr)
		want := []discovery.Instance{{Service: s, Node: n.Name(), NodeID: n.ID(), Zone: "east"}}
		if diff := cmp.Diff(want, l.Instances()); diff != "" {
			t.Error(diff)
		}

		start := time.Now()
		r.cancel()
		if took := await(t, l); took > time.Second {
			t.Errorf("delisting took %v", took)
		}
		if err := r.wait(); err != context.Canceled {
			t.Errorf("got %v, want context.Canceled", err)
		}
		if took := time.Since(start); took < 3*time.Second || took > 4*time.Second {
			t.Errorf("Register returned after %v, want just over 3s", took)
		}
	})
}

// HandOver returns once the instance is delisted and has lingered, so the server can stop next.
func TestRegister_HandOver(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		r, l := register(t, c.Node(0), orders("a:80"), nil), watch(t, c.Node(0), nil)
		await(t, l, "a:80")
		start := time.Now()
		err := c.Node(0).HandOver(t.Context())
		if took := time.Since(start); err != nil || took < 2*time.Second || len(l.Instances()) > 0 {
			t.Fatalf("got %v and %v after %v, want no instance after 2s", err, l.Instances(), took)
		}
		if err := r.wait(); !errors.Is(err, node.ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	})
}

// A killed instance is delisted within its TTL, plus a failover if its node owned the shard.
func TestRegister_KilledInstanceIsDelisted(t *testing.T) {
	const ttl, failover = 3 * time.Second, 4 * time.Second
	for name, tc := range map[string]struct {
		offset int // of the killed node from the owner
		limit  time.Duration
	}{
		"Follower": {1, ttl + 500*time.Millisecond},
		"Owner":    {0, ttl + failover},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				c.AwaitSettled()
				victim := (c.AwaitOwner(1) + tc.offset) % 3
				survivor := c.Node((victim + 1) % 3)
				r := register(t, c.Node(victim), orders("a:80"), &discovery.RegisterOptions{TTL: ttl})
				register(t, survivor, orders("b:80"), nil)
				l := watch(t, survivor, nil)
				await(t, l, "a:80", "b:80")

				c.Kill(victim)
				took := await(t, l, "b:80")
				t.Logf("delisted after %v", took)
				if took > tc.limit {
					t.Errorf("delisted after %v, want at most %v", took, tc.limit)
				}
				if err := r.wait(); !errors.Is(err, node.ErrClosed) {
					t.Errorf("got %v, want ErrClosed", err)
				}
			})
		})
	}
}

// A partitioned instance loses its session and is delisted. It registers again by itself.
func TestRegister_AgainAfterLostSession(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		var states []bool
		var reasons []error
		r := register(t, c.Node(0), orders("a:80"), &discovery.RegisterOptions{
			OnChange: func(listed bool, reason error) {
				states, reasons = append(states, listed), append(reasons, reason)
			},
		})
		l := watch(t, c.Node(1), nil)
		await(t, l, "a:80")
		time.Sleep(time.Second)
		c.Isolate(0)
		await(t, l)
		time.Sleep(15 * time.Second) // Longer than RequestTimeout, so that an attempt fails.
		c.Heal()
		await(t, l, "a:80")
		time.Sleep(time.Second)
		r.stop()

		if want := []bool{true, false, true, false}; !slices.Equal(states, want) {
			t.Fatalf("got states %v (%v), want %v", states, reasons, want)
		}
		if !errors.Is(reasons[1], node.ErrLost) || !errors.Is(reasons[3], context.Canceled) {
			t.Errorf("got reasons %v, want ErrLost and then context.Canceled", reasons)
		}
	})
}

// Without a quorum Register still returns, and says that it could not delist.
func TestRegister_CancelWithoutQuorum(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		r := register(t, c.Node(0), orders("a:80"), nil)
		l := watch(t, c.Node(1), nil)
		await(t, l, "a:80")
		time.Sleep(time.Second)
		c.Isolate(0)
		if err := r.stop(); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "delist") {
			t.Errorf("got %v, want context.Canceled and the failure to delist", err)
		}
		await(t, l)
	})
}

// Shutting the node down delists its instances and ends Register, whether it is listed or not.
func TestRegister_NodeShutdown(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		listed := register(t, c.Node(0), orders("a:80"), nil)
		sick := register(t, c.Node(0), orders("b:80"), &discovery.RegisterOptions{
			Check: func(context.Context) error { return errors.New("sick") },
		})
		l := watch(t, c.Node(1), nil)
		await(t, l, "a:80")
		c.Shutdown(0)
		if took := await(t, l); took > time.Second {
			t.Errorf("delisted %v after Shutdown", took)
		}
		for _, r := range []running{listed, sick} {
			if err := r.wait(); !errors.Is(err, node.ErrClosed) {
				t.Errorf("got %v, want ErrClosed", err)
			}
		}
	})
}

// Two registrations of one address are one instance, described by the newer. Ending either leaves
// the address listed.
func TestRegister_SameAddressTwice(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		l := watch(t, n, nil)
		var calls []running
		for weight := 1; weight <= 12; weight++ { // Enough for keys that do not sort by age.
			calls = append(calls, register(t, n, discovery.Service{Name: "orders", Addr: "a:80", Weight: weight},
				&discovery.RegisterOptions{Linger: 100 * time.Millisecond}))
			time.Sleep(100 * time.Millisecond)
		}
		wantWeight := func(l *discovery.List, want int) {
			t.Helper()
			if got := l.Instances(); len(got) != 1 || got[0].Weight != want {
				t.Errorf("got %+v, want one instance of weight %d", got, want)
			}
		}
		wantWeight(l, 12)
		wantWeight(watch(t, n, nil), 12)

		changed := l.Changed()
		calls[0].stop()
		if isClosed(changed) {
			t.Error("the end of an older registration changed the list")
		}
		calls[11].stop()
		wantWeight(l, 11)
	})
}

func TestRegister_Invalid(t *testing.T) {
	slow := &nodetest.Options{Config: func(_ int, c *node.Config) { c.ElectionTimeout = 2 * time.Second }}
	withCluster(t, 1, slow, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		type service = discovery.Service
		for field, services := range map[string][]service{
			"Service.Name": {{}, {Name: "Orders"}, {Name: "a/b"}, {Name: ".."}, {Name: strings.Repeat("a", 129)}},
			"Service.Addr": {
				{}, orders("a"), orders("a:0"), orders("a:http"), orders("a:65536"), orders("a/b:80"),
				orders("http://a:80"), orders("[fe80::1%eth0]:80"),
			},
			"Service.Weight": {{Weight: -1}, {Weight: 10_001}},
			"Service.Tags": {
				{Tags: map[string]string{"": "v"}}, {Tags: map[string]string{"a=b": "v"}},
				{Tags: map[string]string{"k": "\xff"}}, {Tags: map[string]string{"k": strings.Repeat("v", 4096)}},
			},
		} {
			for _, s := range services {
				wantInvalid(t, discovery.Register(ctx, c.Node(0), s, nil), field)
			}
		}
		for field, options := range map[string][]discovery.RegisterOptions{
			"RegisterOptions.TTL":      {{TTL: -1}, {TTL: 2 * time.Hour}, {TTL: time.Second}},
			"RegisterOptions.Linger":   {{Linger: -1}},
			"RegisterOptions.Interval": {{Interval: -1}},
			"RegisterOptions.Timeout":  {{Timeout: -1}},
			"RegisterOptions.Rise":     {{Rise: -1}},
			"RegisterOptions.Fall":     {{Fall: -1}},
			"RegisterOptions.Check":    {{Check: discovery.HTTPCheck("a:80/health", nil)}, {Check: discovery.TCPCheck("a")}},
		} {
			for _, o := range options {
				wantInvalid(t, discovery.Register(ctx, c.Node(0), orders("a:80"), &o), field)
			}
		}
		wantInvalid(t, discovery.Register(ctx, nil, orders("a:80"), nil), "n = nil")
		if _, revision := stored(t, c.Node(0)); revision != 0 {
			t.Errorf("invalid calls wrote up to revision %d", revision)
		}
	})
}
