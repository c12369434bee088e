package main

// timelineMutants break the rules by which timers continue under a new owner.
func timelineMutants() []mutant {
	const expiry, scenarios = "node/internal/shard/expiry", "node/internal/scenario/records"
	return []mutant{{
		name: "mark-counts-time-before-ownership", pkg: expiry,
		testPkg: scenarios, run: "TestTimers_Rollouts", check: "have ended early",
		from: "k.inherited + now - k.began",
		to:   "k.inherited + now",
	}, {
		name: "handover-logs-no-mark", pkg: expiry,
		testPkg: scenarios, run: "TestTimers_Rollouts", check: "timers are more than",
		from: "k.sinceMark() < interval/handOverLossDivisor",
		to:   "k.sinceMark() < interval*100",
	}}
}
