package oteltrace

import (
	"context"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/oarlock/oarlock/node"
)

// The values of node.Call.Op for requests that run on another node.
const (
	opCall    = "call"
	opForward = "forward"
)

// A tracer turns the events of a node.Observer into spans.
type tracer struct {
	provider   trace.TracerProvider
	spans      trace.Tracer
	propagator propagation.TextMapPropagator
	node       string
	keys       bool
}

// call traces a call to a shard. The calls of package node/call get their spans from send.
func (t *tracer) call(ctx context.Context, c node.Call) func(node.Outcome, error) {
	if c.Background || c.Op == opCall {
		return nil
	}
	_, span := t.start(ctx, c.Op, trace.SpanKindClient, c)
	return func(outcome node.Outcome, err error) { t.end(span, outcome, err) }
}

func (t *tracer) send(ctx context.Context, c node.Call, header http.Header) func(node.Delivery) {
	if c.Background {
		return nil
	}
	ctx, span := t.start(ctx, c.Op, trace.SpanKindClient, c)
	t.propagator.Inject(ctx, propagation.HeaderCarrier(header))
	return func(d node.Delivery) {
		if d.Holder != "" {
			span.SetAttributes(attribute.String("oarlock.holder", d.Holder))
		}
		if c.Op == opForward {
			span.SetAttributes(attribute.Float64("oarlock.wait", d.Wait.Seconds()))
		}
		t.end(span, d.Outcome, d.Err)
	}
}

func (t *tracer) receive(ctx context.Context, c node.Call, header http.Header) (context.Context, func(error)) {
	if len(header) == 0 { // The call is a background call, or its node is not traced.
		return ctx, nil
	}
	ctx = t.propagator.Extract(ctx, propagation.HeaderCarrier(header))
	if c.Op == opForward { // The program's middleware starts the span.
		return trace.ContextWithSpan(ctx, remoteSpan{trace.SpanFromContext(ctx), t.provider}), nil
	}
	ctx, span := t.start(ctx, "handle", trace.SpanKindServer, c)
	return ctx, func(err error) {
		t.setError(span, string(node.OutcomeHandlerError), err)
		span.End()
	}
}

// task records a start or a stop that is already complete.
func (t *tracer) task(c node.TaskChange) {
	name := "oarlock task stop"
	if c.Started {
		name = "oarlock task start"
	}
	attributes := append(t.commonAttributes(c.Key),
		attribute.String("oarlock.task.set", validText(c.Set)),
		attribute.Int64("oarlock.token", int64(c.Token)),
		attribute.String("oarlock.cause", c.Cause),
	)
	_, span := t.spans.Start(context.Background(), name, trace.WithTimestamp(time.Now().Add(-c.Took)), trace.WithAttributes(attributes...))
	t.setError(span, "the task failed", c.Err)
	span.End()
}

func (t *tracer) start(ctx context.Context, action string, kind trace.SpanKind, c node.Call) (context.Context, trace.Span) {
	name := "oarlock " + action
	if c.Method != "" {
		name += " " + strings.TrimPrefix(c.Method, "oarlock/")
	}
	attributes := append(t.commonAttributes(c.Name), attribute.Int("oarlock.shard", c.Shard))
	return t.spans.Start(ctx, name, trace.WithSpanKind(kind), trace.WithAttributes(attributes...))
}

func (t *tracer) commonAttributes(key string) []attribute.KeyValue {
	attributes := []attribute.KeyValue{attribute.String("oarlock.node", t.node)}
	if t.keys && key != "" {
		attributes = append(attributes, attribute.String("oarlock.key", validText(key)))
	}
	return attributes
}

// end does not mark an answer such as node.ErrNotFound or node.ErrHeld as an error.
func (t *tracer) end(span trace.Span, outcome node.Outcome, err error) {
	span.SetAttributes(attribute.String("oarlock.outcome", string(outcome)))
	if outcome.Failed() {
		t.setError(span, string(outcome), err)
	}
	span.End()
}

// setError marks the span unless err is nil. The summary stands in for a text that may quote a key.
func (t *tracer) setError(span trace.Span, summary string, err error) {
	switch {
	case err == nil:
	case t.keys:
		span.SetStatus(codes.Error, validText(err.Error()))
	default:
		span.SetStatus(codes.Error, summary)
	}
}

// A remoteSpan is the span of the forwarding node. By default, otelhttp uses the provider of the span
// in a request's context, and the provider of a plain remote span records nothing.
type remoteSpan struct {
	trace.Span
	provider trace.TracerProvider
}

func (s remoteSpan) TracerProvider() trace.TracerProvider { return s.provider }

// validText replaces invalid UTF-8, which would make an OTLP exporter drop a whole batch of spans.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
