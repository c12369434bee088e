// Package oteltrace reports the work of a node as OpenTelemetry spans. It is a module of its own, so
// that oarlock does not depend on OpenTelemetry.
//
// Call [Enable] on every node, and wrap the router in otelhttp as usual:
//
//	oteltrace.Enable(n, nil)
//	srv.Handler = otelhttp.NewHandler(router, "billing")
//
// A forwarded request, a call to a key's owner and a call to an entity then stay in the caller's
// trace. The starts and stops of tasks are traces of their own. The calls that oarlock makes in the
// background have no spans. docs/tracing.md lists the spans and their attributes.
package oteltrace
