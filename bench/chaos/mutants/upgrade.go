package main

// upgradeMutants break the rules that keep a rollback possible.
func upgradeMutants() []mutant {
	const upgrade, scenarios = "node/internal/cluster/upgrade", "node/internal/scenario/upgrade"
	const early = "has risen early"
	return []mutant{{
		name: "format-is-gossiped-during-wait", pkg: "node/internal/cluster/topology",
		testPkg: scenarios, run: "TestWait_SeveralFormats", check: early,
		from: "min(c.dir.OfferedFormat(c.rt), c.FinishedFormat())",
		to:   "c.dir.OfferedFormat(c.rt)",
	}, {
		name: "older-start-leaves-no-gap", pkg: "node/internal/storage/datadir",
		testPkg: scenarios, run: "TestRollback_RestartsTheWait/SingleNode", check: early,
		from: "!known || starts.Last+1 != st.Incarnation",
		to:   "!known",
	}, {
		name: "wait-ignores-new-nodes", pkg: upgrade,
		testPkg: scenarios, run: "TestRollback_RestartsTheWait/BriefNewNode", check: early,
		from: "(!m.NoReplicas || slices.Contains(hosts, m.ID))",
		to:   "slices.Contains(hosts, m.ID)",
	}, {
		name: "wait-ignores-vanished-node", pkg: upgrade,
		testPkg: scenarios, run: "TestRollback_RestartsTheWait/NewNodeThatNeverAnswers", check: early,
		from: "witnessed: now-v.began > peer.Proven",
		to:   "witnessed: false",
	}, {
		name: "wait-runs-beside-older-binary", pkg: upgrade,
		testPkg: scenarios, run: "TestRollback_RestartsTheWait/LongRun", check: "the wait is too short",
		from: "(answered || !running)",
		to:   "(!answered && !running)",
	}, {
		name: "wait-counts-time-before-ownership", pkg: upgrade,
		testPkg: scenarios, run: "TestWait_CountsRunningTime", check: "the wait is too short",
		from: "advanced: now",
		to:   "advanced: 0",
	}, {
		name: "raise-ignores-silent-node", pkg: upgrade,
		testPkg: scenarios, run: "TestWait_NodeIsDown", check: early,
		from: " || len(s.obstacles(format, hosts, fresh)) > 0",
		to:   "",
	}, {
		name: "finish-ignores-max-format", pkg: upgrade,
		testPkg: scenarios, run: "TestWait_UnderMaxFormat", check: "want a refusal",
		from: "min(common, fresh[id].Limit)",
		to:   "min(common, fresh[id].Binary)",
	}, {
		name: "wait-survives-recovery", pkg: upgrade,
		testPkg: scenarios, run: "TestRecovery", check: early,
		from: " && old.Epoch == k.Epoch",
		to:   "",
	}}
}
