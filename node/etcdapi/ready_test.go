package etcdapi_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The server's callbacks say nothing about the user's release, so the probes do not wait for them.
func TestServe_DoesNotDelayProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 3})
		time.Sleep(15 * time.Second)
		for _, n := range c.Nodes() {
			server := must(etcdapi.Serve(n, "test"))
			t.Cleanup(func() { must(0, server.Close()) })
		}
		time.Sleep(3 * time.Second)
		for i, n := range c.Nodes() {
			if err := n.CheckStartup(t.Context()); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
	})
}

// A server is no worker, so it neither causes a warning about workers nor hides one.
func TestServe_IsNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 5, &nodetest.Options{Shards: 2, NoReplicas: 1})
		for _, n := range c.Nodes() {
			server := must(etcdapi.Serve(n, "test"))
			t.Cleanup(func() { must(0, server.Close()) })
		}
		wantWarning := func(text string, want bool) {
			t.Helper()
			time.Sleep(70 * time.Second)
			got := must(c.Node(0).Health(t.Context())).Warnings
			if slices.ContainsFunc(got, func(w string) bool { return strings.Contains(w, text) }) != want {
				t.Errorf("got the warnings %q, want one with %q: %v", got, text, want)
			}
		}
		wantWarning("Own", false)
		go c.Node(4).Own(t.Context(), nil, func(context.Context, node.Ownership) error { return nil }) // Stops with the test.
		wantWarning("no callback of Own has run", true)
	})
}
