//go:build integration

package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A platform is a Config.Discover whose answer a test can change. At first the answer is empty.
type platform struct {
	answer atomic.Pointer[func() ([]string, error)]
}

func (p *platform) set(err error, addrs ...string) {
	p.answer.Store(new(func() ([]string, error) { return addrs, err }))
}

func (p *platform) discover(context.Context) ([]string, error) {
	if answer := p.answer.Load(); answer != nil {
		return (*answer)()
	}
	return nil, nil
}

// A node that could bootstrap alone waits for a usable answer, says why, and then joins the existing
// cluster. It keeps asking afterwards.
func TestDiscover_WaitsAndJoins(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c, p := nodetest.New(t, 1, nil), &platform{}
		n := c.Node(c.Add(func(c *node.Config) { c.Join, c.Bootstrap, c.Replicas, c.Discover = nil, 1, 1, p.discover }))
		waitsBecause := func(cause string) {
			t.Helper()
			time.Sleep(12 * time.Second)
			if s := n.Status(); s.Cluster != "" || !strings.Contains(fmt.Sprint(s.SeedErrors), cause) || !strings.Contains(fmt.Sprint(s.Problems), cause) {
				t.Fatalf("got cluster %q, %v and %q, want no cluster because of %q", s.Cluster, s.SeedErrors, s.Problems, cause)
			}
		}
		waitsBecause("no addresses")
		p.set(errors.New("throttled"), n.Addr())
		waitsBecause("throttled")
		p.set(nil, "", n.Addr(), "127.0.0.1")
		waitsBecause("no default port")

		p.set(nil, c.Addr(0), "127.0.0.1:1")
		c.AwaitReady()
		if s := n.Status(); s.Cluster != c.Node(0).Status().Cluster || len(s.SeedErrors) != 1 || s.SeedErrors[0].Addr != "127.0.0.1:1" {
			t.Errorf("got cluster %q and %v, want the existing cluster and one dead seed", s.Cluster, s.SeedErrors)
		}
		p.set(nil, c.Addr(0))
		time.Sleep(16 * time.Second)
		if got := n.Status().SeedErrors; len(got) > 0 {
			t.Errorf("got %v, want the dead seed forgotten", got)
		}
	})
}

// A node without an answer does not accept another node's plan either.
func TestDiscover_EveryBootstrapNodeNeedsAnAnswer(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		var platforms [3]platform
		c := nodetest.New(t, 3, &nodetest.Options{Config: func(i int, c *node.Config) { c.Join, c.Discover = nil, platforms[i].discover }})
		late := 0 // The node with the lowest ID proposes, so the late node must be another.
		if c.Node(1).ID() > c.Node(0).ID() {
			late = 1
		}
		for _, i := range harness.Others(c, late) {
			platforms[i].set(nil, c.Addr(0), c.Addr(1), c.Addr(2))
		}
		time.Sleep(10 * time.Second)
		if s := c.Node(late).Status(); s.Cluster != "" || len(s.Members) != 3 {
			t.Fatalf("got cluster %q and %d members, want none and 3", s.Cluster, len(s.Members))
		}
		platforms[late].set(nil, c.Addr(late))
		c.AwaitReady()
	})
}

// A call that hangs is reported and not repeated. It delays neither Join nor Close.
func TestDiscover_Hangs(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		var calls atomic.Int32
		i := c.Add(func(c *node.Config) {
			c.Discover = func(context.Context) ([]string, error) {
				calls.Add(1)
				<-t.Context().Done()
				return nil, nil
			}
			if _, err := json.Marshal(c); err != nil { //nolint:staticcheck // TLS is nil, so its functions are not reached.
				t.Errorf("encode the config: %v", err)
			}
		})
		c.AwaitReady()
		time.Sleep(35 * time.Second)
		if got := fmt.Sprint(c.Node(i).Status().SeedErrors); !strings.Contains(got, "within 30s") || calls.Load() != 1 {
			t.Errorf("got %s after %d calls, want a timeout of one call", got, calls.Load())
		}
		c.Close(i)
	})
}

// A node tries every address of a long answer before it bootstraps.
func TestDiscover_LongAnswer(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c, p := nodetest.New(t, 1, nil), &platform{}
		c.AwaitReady()
		addrs := []string{c.Addr(0)}
		for port := range 800 {
			addrs = append(addrs, fmt.Sprint("127.0.0.1:", port+1))
		}
		p.set(nil, addrs...)
		n := c.Node(c.Add(func(c *node.Config) { c.Join, c.Bootstrap, c.Replicas, c.Discover = nil, 1, 1, p.discover }))
		c.AwaitReady()
		if got, want := n.Status().Cluster, c.Node(0).Status().Cluster; got != want {
			t.Errorf("got the cluster %s, want %s", got, want)
		}
	})
}
