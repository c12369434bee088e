package main

// holdMutants break the defaults that keep plain code right when its hold or its context ends.
func holdMutants() []mutant {
	const locks, ownership = "node/internal/scenario/locks", "node/internal/scenario/ownership"
	return []mutant{{
		name: "holds-shard-is-unfenced", pkg: "node",
		testPkg: locks, run: "TestGuard_OutdatedChangesNothing", check: "through the Shard of an outdated",
		from: "view.Guards = s.writeGuards()",
		to:   "view.Guards = s.guards",
	}, {
		name: "write-waits-for-the-timer", pkg: "node/internal/base",
		testPkg: ownership, run: "TestWakeUp_EveryKindOfWrite/Add", check: "the write",
		from: "errors.Is(c.check(), ErrLost)",
		to:   "errors.Is(c.check(), ErrLost) && false",
	}, {
		name: "nil-completes-an-interrupted-run", pkg: "node/internal/base",
		testPkg: "node/cron", run: "TestRun_NilAfterTheContextHasEnded/Shutdown", check: "the run is complete with",
		from: "err != nil || !watched && !c.used.Load()",
		to:   "true",
	}}
}
