package main

// moveMutants make the cost of a move depend on the age of the cluster.
func moveMutants() []mutant {
	const host, placement = "node/internal/raft", "node/internal/scenario/placement"
	return []mutant{{
		name: "new-replica-replays-the-log", pkg: host, testPkg: placement, run: "TestMove_LongLogs", check: "the stop took",
		from: "s.snapshot.Load() < next",
		to:   "true",
	}, {
		name: "heartbeats-pace-the-log", pkg: host + "/raftnet", testPkg: placement, run: "TestCatchUp_SendsWhatIsSmaller", check: "want at most",
		from: "len(w.flights) < before && !m.Reject",
		to:   "before < 0",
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
