package main

// recoveryMutants break the rules by which a shard continues after it has lost its quorum.
func recoveryMutants() []mutant {
	const (
		owner, backup       = "node/internal/shard/owner", "node/internal/storage/backup"
		recovery, scenarios = "node/internal/cluster/recovery", "node/internal/scenario/recovery"
	)
	return []mutant{{
		name: "recovery-drops-log-tail", pkg: backup,
		testPkg: scenarios, run: "TestRecover_KeepsState", check: "a write is lost",
		from: "r.incomplete = r.apply(ctx, m)",
		to:   "r.incomplete = nil",
	}, {
		name: "recovery-drops-holds", pkg: backup,
		testPkg: scenarios, run: "TestRecover_KeepsState", check: "former holder trusts",
		from: "im.Holds(from)",
		to:   "error(nil)",
	}, {
		name: "recovery-keeps-revisions", pkg: backup,
		testPkg: scenarios, run: "TestRecover_NumbersRise", check: "a number fell",
		from: "fsm.Revision(s.Base)",
		to:   "max(old.Revision, fsm.Revision(s.Base*(1-min(s.Replica.Shard, 1))))",
	}, {
		name: "recovered-owner-runs-jobs", pkg: "node/internal/shard",
		testPkg: scenarios, run: "TestRecover_OwnerHoldsJobs", check: "before jobs were resumed",
		from: "o.holdsJob(op)",
		to:   "false",
	}, {
		name: "recovery-ignores-answers", pkg: recovery,
		testPkg: scenarios, run: "TestRecover_RefusesIfNodeAnswers", check: "want a refusal",
		from: "len(r.Reached) > 0",
		to:   "len(r.Reached) < 0",
	}, {
		name: "recovery-ignores-quorum", pkg: recovery,
		testPkg: scenarios, run: "TestRecover_RefusesWithQuorum", check: "want no recovery",
		from: "if v.hasQuorum(id) {",
		to:   "if len(v.missing(id)) == 0 {",
	}, {
		name: "expelled-node-returns", pkg: "node/internal/cluster/peer",
		testPkg: scenarios, run: "TestRecover_RefusesRemovedNodes", check: "a removed node runs",
		from: "c.Expelled(h.GetFrom())",
		to:   "false",
	}, {
		name: "superseded-recovery-starts", pkg: owner,
		testPkg: owner, run: "TestModel_Recovery", check: "two groups serve",
		from: "stored == accepted && known == accepted.From",
		to:   "known == accepted.From",
	}, {
		name: "survivor-stays-in-old-group", pkg: owner,
		testPkg: owner, run: "TestModel_Recovery", check: "still votes",
		from: "epoch <= stored.From",
		to:   "epoch < stored.From",
	}, {
		name: "spare-copy-lacks-log-tail", pkg: recovery,
		testPkg: scenarios, run: "TestStoppedShard_SurvivesRollout", check: "a write is lost",
		from: "m.Apply(tail)",
		to:   "m.Apply(nil)",
	}}
}
