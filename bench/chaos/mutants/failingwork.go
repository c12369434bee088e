package main

// failingWorkMutants break the rules that keep failing work from stopping the keys that work.
func failingWorkMutants() []mutant {
	const (
		work, assign = "node/internal/cluster/fitness/work", "node/internal/cluster/assign"
		restriction  = "got the restriction"
	)
	return []mutant{{
		name: "shared-outage-moves-work", pkg: work, testPkg: work, run: "TestJudge_Suspicion", check: restriction,
		from: " || !e.peers.some(e.isWitness) {",
		to:   " {",
	}, {
		name: "end-of-outage-moves-work", pkg: work, testPkg: work, run: "TestJudge_Suspicion", check: restriction,
		from: "!e.keys.most(persists)",
		to:   "e.keys.count(persists) == 0",
	}, {
		name: "bad-key-keeps-moving", pkg: work, testPkg: work, run: "TestJudge_WaitsAfterUndo", check: "got waits",
		from: "j.nextMove = now.Add(j.wait)",
		to:   "j.nextMove = now",
	}, {
		name: "harmful-move-stays", pkg: work, testPkg: work, run: "TestJudge_Growth", check: "got the phase",
		from: "2*onHealthy > given",
		to:   "onHealthy < -given",
	}, {
		name: "comparison-moves-lasting-runs", pkg: work, testPkg: work, run: "TestJudge_SparesLastingRuns", check: restriction,
		from: "k.fails() && e.lasting[k.unit] == 0",
		to:   "k.fails()",
	}, {
		name: "trials-after-rotated-password", pkg: work, testPkg: work, run: "TestJudge_TrialFailsEverywhere", check: restriction,
		from: "j.enter(retrying, now, j.move.load.units...)",
		to:   "j.beginRest(now)",
	}, {
		name: "closed-worker-loses-working-keys", pkg: assign, testPkg: assign, run: "TestPlan_Restriction", check: "got the table",
		from: "r.Closed && tier == TierFit && !r.Refuses(unit)",
		to:   "false",
	}}
}
