package oteltrace

import (
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/oarlock/oarlock/node"
)

// scopeName is the instrumentation scope of the spans.
const scopeName = "github.com/oarlock/oarlock/node/oteltrace"

// Options configures [Enable]. A nil pointer selects the defaults.
type Options struct {
	// TracerProvider creates the spans. Nil means the global provider.
	TracerProvider trace.TracerProvider
	// Propagator carries a trace between nodes, in addition to W3C Trace Context. Use the propagator
	// of your HTTP middleware. Nil means the global propagator.
	Propagator propagation.TextMapPropagator
	// Keys adds keys and the names of locks to the spans, and also the texts of errors, which quote
	// them. They are left out by default, because they often identify a customer.
	Keys bool
}

// Enable traces the node from now on, until disable is called. Call it once for each node. It does
// not block and starts no goroutine, so a node that closes needs no call of disable. Enable panics if
// n is nil.
func Enable(n *node.Node, opts *Options) (disable func()) {
	if n == nil {
		panic("oteltrace: Enable needs a node")
	}
	o := opts.withDefaults()
	t := &tracer{
		provider: o.TracerProvider,
		spans:    o.TracerProvider.Tracer(scopeName),
		// The global propagator carries nothing unless the program has set it.
		propagator: propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, o.Propagator),
		node:       n.Name(),
		keys:       o.Keys,
	}
	return n.AddObserver(node.Observer{Call: t.call, Send: t.send, Receive: t.receive, Task: t.task})
}

func (o *Options) withDefaults() Options {
	var d Options
	if o != nil {
		d = *o
	}
	if d.TracerProvider == nil {
		d.TracerProvider = otel.GetTracerProvider()
	}
	if d.Propagator == nil {
		d.Propagator = otel.GetTextMapPropagator()
	}
	return d
}
