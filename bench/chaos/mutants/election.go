package main

// electionMutants delay the replacement of a lost leader. They break no lease, so only the time shows them.
func electionMutants() []mutant {
	return []mutant{{
		name: "leader-poll-misses-distant-voter", pkg: "node/internal/shard",
		testPkg: "node/internal/scenario/placement", run: "TestFailover_DistantVoters", check: "got a median failover",
		from: "context.WithTimeout(ctx, t.MajorityPoll)",
		to:   "context.WithTimeout(ctx, t.LeaderPoll)",
	}}
}
