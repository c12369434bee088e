package main

// upgradeMutants break the rules that keep a rollback possible, and those of the migration of old shards.
func upgradeMutants() []mutant {
	const upgrade, scenarios = "node/internal/cluster/upgrade", "node/internal/scenario/upgrade"
	const shard, compat = "node/internal/shard", "node/internal/compat"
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
	}, {
		name: "old-shard-serves", pkg: shard,
		testPkg: compat, run: "TestMigration_PrecedesService", check: "serves without its raise",
		from: "rep.migrate(ctx, token); err != nil",
		to:   "rep.migrate(ctx, token); false && err != nil",
	}, {
		name: "migration-ignores-old-voter", pkg: shard,
		testPkg: compat, run: "TestMigration_AwaitsOldVoter", check: "serves beside an old voter",
		from: "rep.peers.CheckFormats(hosts)",
		to:   "nil",
	}, {
		name: "migration-precedes-gossip", pkg: shard,
		testPkg: compat, run: "TestMigration_AwaitsGossip", check: "before gossip knew",
		from: "unknown && rep.peers.Age() < peer.Proven",
		to:   "unknown && rep.peers.Age() < peer.Proven/1000",
	}}
}
