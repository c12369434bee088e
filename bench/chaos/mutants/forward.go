package main

// forwardMutants break the rules by which requests use a shared connection.
func forwardMutants() []mutant {
	const shared, scenarios = "node/internal/client/forward/shared", "node/internal/scenario/ownership"
	return []mutant{{
		name: "forward-repeats-unknown-outcome", pkg: shared,
		testPkg: scenarios, run: "TestNode_ConfigureServer_HolderChanges/Kill", check: "ran twice",
		from: "hop.Result{Outcome: hop.Unknown, Err: err}",
		to:   "hop.Result{Err: err}",
	}, {
		name: "forward-trusts-silent-peer", pkg: shared,
		testPkg: scenarios, run: "TestNode_ConfigureServer_HolderChanges/Freeze", check: "the requests at",
		from: "conn.Confirm(contactLifetime,",
		to:   "conn.Confirm(time.Hour,",
	}, {
		name: "forward-runs-refused-request", pkg: shared,
		testPkg: scenarios, run: "TestNode_ForwardTo_RunsOnce", check: "/retry: the handler ran",
		from: "a.refused.Store(true)",
		to:   "a.refused.Store(false)",
	}, {
		name: "forward-takes-answer-for-refusal", pkg: shared,
		testPkg: scenarios, run: "TestNode_ForwardTo_RunsOnce", check: "/everything: the handler ran",
		from: "s.strays.Add(1)",
		to:   "s.strays.Add(0)",
	}}
}
