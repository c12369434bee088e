// Package call runs a function on the node that owns a key, and returns its result.
//
// Declare a [Method] once, handle it on every node that may own keys, and call it from any node:
//
//	var charge = call.Method[Charge, Receipt]{Name: "charge"}
//
//	remove, err := charge.Handle(n, func(ctx context.Context, key string, c Charge) (Receipt, error) { ... })
//	receipt, err := charge.Call(ctx, n, "acme", Charge{Cents: 100})
//
// Calls use the cluster port, so the cluster's secret or certificates protect them. They have
// connections of their own, and never queue before Raft messages or renewals. A call on the owner
// uses no network. docs/calls.md is the guide, and docs/limits.md lists the limits.
package call
