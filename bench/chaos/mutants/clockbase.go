package main

// clockBaseMutants break the rules by which a new cluster takes its tokens from the clock.
func clockBaseMutants() []mutant {
	const (
		bootstrap, datadir = "node/internal/cluster/bootstrap", "node/internal/storage/datadir"
		scenarios          = "node/internal/scenario/cluster"
	)
	return []mutant{{
		name: "replicas-ignore-clock-base", pkg: "node/internal/cluster/reconcile",
		testPkg: scenarios, run: "TestTokensFromClock_TotalLoss", check: "a number fell",
		from: "!plan.FromClock()",
		to:   "plan != nil",
	}, {
		name: "base-follows-slowest-clock", pkg: bootstrap,
		testPkg: scenarios, run: "TestTokensFromClock_TotalLoss", check: "want that of the middle",
		from: "dates[len(dates)/2]",
		to:   "dates[0]",
	}, {
		name: "plan-overrides-clock-setting", pkg: bootstrap,
		testPkg: bootstrap, run: "TestBootstrapper_AcceptsBase", check: "got acceptance true",
		from: "long == b.rt.Config.TokensFromClock",
		to:   "long || !long",
	}, {
		name: "rollback-before-clock-base", pkg: datadir,
		testPkg: datadir, run: "TestDir_Save_ClockGuard", check: "want a refusal",
		from: "d.state.withClockGuard()",
		to:   "&d.state",
	}}
}
