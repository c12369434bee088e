package main

// definitionMutants break the rules by which definitions outlast a recovery that loses writes.
func definitionMutants() []mutant {
	const definitions, scenarios = "node/internal/upper/definitions", "node/internal/scenario/recovery"
	return []mutant{{
		name: "pool-trusts-lost-floor", pkg: "node/pool",
		testPkg: "node/pool", run: "TestSlot_Acquire_LostFloor", check: "two holders",
		from: "prepared != nil && stored != prepared.floor",
		to:   "false",
	}, {
		name: "pool-loses-plan", pkg: "node/pool",
		testPkg: scenarios, run: "TestRecover_PoolKeepsItsPlan", check: "stopped partitions",
		from: "recovery <= known.revision",
		to:   "recovery > 0",
	}, {
		name: "definition-stays-lost", pkg: definitions,
		testPkg: scenarios, run: "TestRecover_ServicesContinue", check: "has returned",
		from: "recovery <= known.Mod",
		to:   "recovery > 0",
	}, {
		name: "new-process-redefines", pkg: definitions,
		testPkg: scenarios, run: "TestRecover_NewProcessFindsDefinitions", check: "a second pool",
		from: "gone || m.ID == n.ID()",
		to:   `gone || m.ID != ""`,
	}, {
		name: "outdated-schedule-stands", pkg: "node/cron",
		testPkg: scenarios, run: "TestRecover_ScheduleKeepsLatestProgress", check: "completed twice",
		from: "Precedes: lacksProgress",
		to:   "Precedes: nil",
	}, {
		name: "keeper-undoes-deletion", pkg: definitions,
		testPkg: scenarios, run: "TestRecover_KeeperRespectsChanges", check: "deleted later",
		from: "newest.Type != node.EventDelete",
		to:   "newest.Revision > 0",
	}, {
		name: "keeper-undoes-change", pkg: definitions,
		testPkg: scenarios, run: "TestRecover_KeeperRespectsChanges", check: "changed later",
		from: "precedes || stored.Mod == recovery",
		to:   "true",
	}}
}
