package main

// damageMutants make a replica differ, or break a defence against damage.
func damageMutants() []mutant {
	const host, storage, scenarios = "node/internal/raft", "node/internal/storage", "node/internal/scenario/damage"
	return []mutant{{
		name: "one-replica-applies-differently", pkg: "fsm", run: "restores", check: "equal replicas",
		from: "ab.editCursor.at = b.At",
		to:   "ab.editCursor.at = b.At; if ab.m.replica == 2 { ab.editCursor.at++ }",
	}, {
		name: "lost-log-not-flushed", pkg: storage, testPkg: scenarios, run: "TestLostLogs", check: "FAIL: TestLostLogs/Cut",
		from: "c.guard.Do(db.Flush)",
		to:   "c.guard.Err()",
	}, {
		name: "needed-log-is-obsolete", pkg: storage, testPkg: storage, run: "TestCheckSynced_Damage", check: "want ErrDamaged",
		from: "e.id/2 < firstNeededLog",
		to:   "e.id/2 <= firstNeededLog",
	}, {
		name: "short-read-tolerated", pkg: storage, testPkg: scenarios, run: "TestEmptiedTable", check: "no owner",
		from: "if n < len(b) &&",
		to:   "if false &&",
	}, {
		name: "append-names-no-entry", pkg: host + "/raftnet", testPkg: scenarios, run: "TestRestoredMajority_SameTerm", check: "not to count",
		from: "m.HintHigh = k.previous(m)",
		to:   "",
	}, {
		name: "other-history-gets-votes", pkg: host, testPkg: scenarios, run: "TestRestoredMajority_SameTerm", check: "get k0",
		from: "return voterDiffers(h.c.Log, &m)",
		to:   "return false",
	}, {
		name: "shifted-term-counts", pkg: host, testPkg: scenarios, run: "TestRestoredMajority_SameTerm", check: "not to count",
		from: "return committed && ours.Term != 0",
		to:   "return committed && false",
	}}
}
