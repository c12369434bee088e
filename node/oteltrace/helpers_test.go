package oteltrace_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/oteltrace"
)

// A cluster has three traced nodes and one shard.
type cluster struct {
	*nodetest.Cluster
	t            *testing.T
	provider     *sdk.TracerProvider
	spans        *tracetest.SpanRecorder
	owner, other int
}

func run(t *testing.T, opts oteltrace.Options, nodes nodetest.Options, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		nodes.Shards = 1
		c := &cluster{Cluster: nodetest.New(t, 3, &nodes), t: t, spans: tracetest.NewSpanRecorder()}
		c.provider = sdk.NewTracerProvider(sdk.WithSpanProcessor(c.spans))
		c.AwaitSettled()
		c.owner = c.AwaitOwner(1)
		c.other = (c.owner + 1) % 3
		opts.TracerProvider = c.provider
		for _, n := range c.Nodes() {
			t.Cleanup(oteltrace.Enable(n, &opts))
		}
		test(t, c)
	})
}

func (c *cluster) named(name string) []sdk.ReadOnlySpan {
	return slices.DeleteFunc(c.spans.Ended(), func(s sdk.ReadOnlySpan) bool { return s.Name() != name })
}

func (c *cluster) only(name string) sdk.ReadOnlySpan {
	c.t.Helper()
	synctest.Wait()
	found := c.named(name)
	if len(found) != 1 {
		c.t.Fatalf("got %d spans %q, want 1", len(found), name)
	}
	return found[0]
}

// wantPath checks the names from the root of a trace down to the only span with the last name.
func (c *cluster) wantPath(want ...string) {
	c.t.Helper()
	if got := c.pathTo(c.only(want[len(want)-1])); !slices.Equal(got, want) {
		c.t.Errorf("got the spans %q, want %q", got, want)
	}
}

func (c *cluster) pathTo(span sdk.ReadOnlySpan) []string {
	for _, s := range c.spans.Ended() {
		if s.SpanContext().SpanID() == span.Parent().SpanID() {
			return append(c.pathTo(s), span.Name())
		}
	}
	return []string{span.Name()}
}

func valueOf(span sdk.ReadOnlySpan, name attribute.Key) attribute.Value {
	set := attribute.NewSet(span.Attributes()...)
	value, _ := set.Value("oarlock." + name)
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
