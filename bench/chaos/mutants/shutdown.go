package main

// shutdownMutants give a lock away while its holder still works.
func shutdownMutants() []mutant {
	const session, locks = "node/internal/client/session", "node/internal/scenario/locks"
	return []mutant{{
		name: "shutdown-ignores-holders", pkg: session, testPkg: locks, run: "TestShutdown_WaitsForGrantInUse", check: "was given away",
		from: "g.awaitRelease(ctx)",
		to:   "_ = g",
	}}
}
