package main

// durabilityMutants break the rules for syncing in the background. Most of their tests cut the power
// at the instant of an acknowledgement.
func durabilityMutants() []mutant {
	const (
		host, log, net     = "node/internal/raft", "node/internal/raft/raftlog", "node/internal/raft/raftnet"
		lostWrite, promise = "an acknowledged write is lost", "a promise is lost"
		simulator          = "node/nodetest"
	)
	return []mutant{{
		name: "follower-acks-unsynced", pkg: net, testPkg: host, run: "TestHost_PowerCut", check: lostWrite,
		from: "!c.held.hold(m)",
		to:   "true",
	}, {
		name: "killed-node-acknowledges", pkg: simulator, testPkg: simulator, run: "TestKill_AcknowledgesNoLostWrite", check: lostWrite,
		from: "d.cur.powerLost = true",
		to:   "d.cur.powerLost = false",
	}, {
		name: "killed-node-grants", pkg: simulator, testPkg: simulator, run: "TestKill_GrantsNoLostToken", check: "a token is repeated",
		from: "return errPowerLost",
		to:   "return nil",
	}, {
		name: "leader-counts-unsynced", pkg: net, testPkg: host, run: "TestHost_PowerCut", check: lostWrite,
		from: "return n.held.hold(&m)",
		to:   "return false",
	}, {
		name: "sync-releases-later-acks", pkg: net, testPkg: host, run: "TestHost_PowerCut", check: lostWrite,
		from: "min(r.high, durable)",
		to:   "r.high",
	}, {
		name: "sole-voter-skips-sync", pkg: log, testPkg: host, run: "TestHost_PowerCut", check: lostWrite,
		from: "h.committedAlone = u.Commit",
		to:   "h.committedAlone = 0",
	}, {
		name: "sole-voter-answers-early", pkg: host, testPkg: host, run: "TestHost_PowerCut", check: lostWrite,
		from: "err = m.awaitSyncedAndApplied(ctx, timeout)",
		to:   "err = m.awaitApplied(ctx, 0, timeout)",
	}, {
		name: "sync-applies-later-entries", pkg: host, testPkg: host, run: "TestHost_SyncAppliesOnlyItsEntries", check: "between the syncs",
		from: "return u.needs > durable",
		to:   "return false",
	}, {
		name: "snapshot-omits-held-entries", pkg: host, testPkg: host, run: "TestMachine_HeldEntries", check: "want it applied",
		from: "held := m.heldUpTo(math.MaxUint64)",
		to:   "held := m.heldUpTo(math.MaxUint64)[:0]",
	}, {
		name: "read-omits-held-entries", pkg: host, testPkg: host, run: "TestHost_ReadAwaitsDurableEntries", check: "the read ended",
		from: "return h.awaitHeld(ctx, shard, timeout)",
		to:   "return nil",
	}, {
		name: "members-omit-held-entries", pkg: host, testPkg: host, run: "TestHost_LongApply", check: "the request succeeded",
		from: "err = h.awaitHeld(ctx, shard, timeout)",
		to:   "",
	}, {
		name: "long-apply-ends-leases", pkg: "node/internal/shard",
		testPkg: "node/internal/scenario/ownership", run: "TestLongApply_OtherShardsKeepOwner", check: "the ownership",
		from: "rep.raft.BehindOtherShard(shard)",
		to:   "false",
	}, {
		name: "last-voter-skips-sync", pkg: log, testPkg: host, run: "TestHost_PowerCutAfterRemoval", check: lostWrite,
		from: "u.LastApplied < h.removal",
		to:   "false",
	}, {
		name: "truncation-skips-sync", pkg: log, testPkg: log, run: "TestLog_PowerCut", check: promise,
		from: "if first < h.next {",
		to:   "if false {",
	}, {
		name: "term-skips-sync", pkg: log, testPkg: log, run: "TestLog_PowerCut", check: promise,
		from: "h.state.Term != h.saved.Term",
		to:   "false",
	}, {
		name: "vote-skips-sync", pkg: log, testPkg: log, run: "TestLog_PowerCut", check: promise,
		from: "h.state.Vote != h.saved.Vote",
		to:   "false",
	}, {
		name: "snapshot-skips-sync", pkg: log, testPkg: log, run: "TestLog_PowerCut", check: promise,
		from: "!pb.IsEmptySnapshot(u.Snapshot)",
		to:   "false",
	}, {
		name: "membership-skips-sync", pkg: log, testPkg: log, run: "TestLog_PowerCut", check: promise,
		from: "slices.ContainsFunc(u.CommittedEntries,",
		to:   "slices.ContainsFunc(u.CommittedEntries[:0],",
	}, {
		name: "leader-reports-unsynced", pkg: log, testPkg: log, run: "TestLog_PowerCut", check: promise,
		from: "switch d := l.durable(",
		to:   "switch d := l.cached(",
	}, {
		name: "failed-sync-counts", pkg: log, testPkg: log, run: "TestLog_FailedSync", check: "durable index 4",
		from: "if l.err() == nil {",
		to:   "if true {",
	}, {
		name: "unsynced-bytes-unbounded", pkg: log, testPkg: log, run: "TestLog_BoundsUnsyncedBytes", check: "unsynced entries",
		from: "> maxUnsynced",
		to:   "> 100*maxUnsynced",
	}, {
		name: "hung-disk-keeps-leading", pkg: log, testPkg: log, run: "TestLog_OverdueSync", check: "slow sync 1",
		from: ", l.overdueLocked(worker):",
		to:   ":",
	}, {
		name: "removal-commit-unsaved", pkg: log, testPkg: log, run: "TestLog_MayTell", check: "before it is applied",
		from: "h.committed() < h.removal",
		to:   "false",
	}, {
		name: "ack-outlives-its-term", pkg: net, testPkg: net, run: "TestHeldAcks", check: "in term 2",
		from: " && term == route.term",
		to:   "",
	}, {
		name: "successor-skips-sync", pkg: "node/internal/shard",
		testPkg: "node/internal/scenario/ownership", run: "TestHungDisk_SuccessorIsSkipped", check: "for another owner",
		from: "AwaitDurable(ctx, local.ID, rep.ID, applied)",
		to:   "AwaitDurable(ctx, local.ID, rep.ID, 0)",
	}}
}
