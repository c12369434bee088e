package main

// moveMutants make the cost of a move depend on the age or the size of the cluster.
func moveMutants() []mutant {
	const host, placement = "node/internal/raft", "node/internal/scenario/placement"
	const router = "node/internal/client/router"
	return []mutant{{
		name: "new-replica-replays-the-log", pkg: host, testPkg: placement, run: "TestMove_LongLogs", check: "the stop took",
		from: "s.snapshot.Load() < next",
		to:   "true",
	}, {
		name: "empty-node-trusts-a-new-planner", pkg: "node/internal/cluster/planner",
		testPkg: placement, run: "TestNewPlanner_DoesNotStartAnEmptyNode", check: "after a change of the planner",
		from: "isNew && patience == Informed",
		to:   "false",
	}, {
		name: "lone-copy-trusts-a-new-planner", pkg: "node/internal/cluster/planner",
		testPkg: placement, run: "TestNewPlanner_WaitsBesideALoneCopy", check: "want moves to the new nodes",
		from: "len(s.Nodes) < in.Replicas",
		to:   "false",
	}, {
		name: "refused-compaction-is-not-repeated", pkg: host + "/replica", testPkg: host + "/replica", run: "TestTail_RefusedCompactions", check: "want at most 52",
		from: "t.isCut = t.isCut || outgrown",
		to:   "t.isCut = outgrown",
	}, {
		name: "heartbeats-pace-the-log", pkg: host + "/raftnet", testPkg: placement, run: "TestCatchUp_SendsWhatIsSmaller", check: "want at most",
		from: "len(w.flights) < before && !m.Reject",
		to:   "before < 0",
	}, {
		name: "lost-entries-fill-the-window", pkg: host + "/raftnet", testPkg: host + "/raftnet", run: "TestWindow", check: "Repeated",
		from: "return f.replacedBy(m)",
		to:   "return false",
	}, {
		name: "cached-term-covers-older-entries", pkg: host + "/raftlog", testPkg: host + "/raftlog", run: "TestLog_CachedTerm", check: "got the terms",
		from: "max(h.first, h.lastTermFrom)",
		to:   "h.first",
	}, {
		name: "slow-owner-starts-searches", pkg: router, testPkg: router, run: "TestRouter_FindOwner_SlowOwner", check: "requests and relay true",
		from: "t.LargeCluster && r.peers.Replied(",
		to:   "false && r.peers.Replied(",
	}, {
		name: "erased-replica-leaves-files", pkg: host, testPkg: host, run: "TestHost_Erase_RemovesDirectory", check: "want only the directory",
		from: "return h.dropDir(Replica{shard, replica})",
		to:   "return nil",
	}, {
		name: "erased-replica-starts-again", pkg: host, testPkg: host, run: "TestHost_Erase_RemovesDirectory", check: "start the erased replica",
		from: "h.erased.Store(Replica{shard, replica}, nil)",
		to:   "",
	}}
}
