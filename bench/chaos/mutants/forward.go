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
	}}
}
