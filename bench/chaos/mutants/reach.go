package main

// reachMutants break the rules for partial partitions, forced releases, outages and hung replicas.
func reachMutants() []mutant {
	const (
		shard, owner, expiry = "node/internal/shard", "node/internal/shard/owner", "node/internal/shard/expiry"
		router, session      = "node/internal/client/router", "node/internal/client/session"
		scenarios            = "node/internal/scenario/sick"
	)
	return []mutant{{
		name: "release-has-one-relay", pkg: router,
		testPkg: scenarios, run: "TestReach_TwoRelays", check: "release of Lock",
		from: `if via := r.Relay(); via != "" {`,
		to:   `if via := ""; via != "" {`,
	}, {
		name: "grant-list-ends-later-grants", pkg: owner,
		testPkg: owner, run: "TestModel_ForcedReleases", check: "gives up a current grant",
		from: "grant <= l.LastToken && !held",
		to:   "!held",
	}, {
		name: "grant-list-misses-later-force", pkg: owner,
		testPkg: owner, run: "TestModel_ForcedReleases", check: "renews a released grant",
		from: "if slices.Max(forced) > l.LastToken {",
		to:   "if false {",
	}, {
		name: "voter-hides-forced-release", pkg: expiry,
		testPkg: scenarios, run: "TestReach_ForcedWithoutOwner", check: "forced Lock",
		from: "if e.Reason == fsm.Forced {",
		to:   "if false {",
	}, {
		name: "restart-hides-forced-release", pkg: expiry,
		testPkg: scenarios, run: "TestReach_ForcedBeforeRestarts", check: "forced lock",
		from: "p.unread = unread",
		to:   "clear(p.unread)",
	}, {
		name: "late-grant-ignores-list", pkg: session,
		testPkg: session, run: "TestSession_Attach_AfterGrantList", check: "token 3",
		from: " || s.grantList.Ended(uint64(g.hold.Token()))",
		to:   "",
	}, {
		name: "start-is-no-outage", pkg: expiry,
		testPkg: scenarios, run: "TestOutage_RestartedVoters", check: "want the result of the first run",
		from: "&Outages{led: now}",
		to:   "&Outages{led: now + time.Hour}",
	}, {
		name: "follower-shortens-outage", pkg: expiry,
		testPkg: expiry, run: "TestOutages_StartedAsFollower", check: "ShortOutage",
		from: "if now-o.led <= 3*failover {",
		to:   "now = min(o.led+2*failover, now)\nif true {",
	}, {
		name: "brief-owner-erases-outage", pkg: expiry,
		testPkg: expiry, run: "TestOutages_SawLeader", check: "BriefOwner",
		from: "length = max(length, o.last.length)",
		to:   "",
	}, {
		name: "overtaken-renewal-shortens-ttl", pkg: owner,
		testPkg: expiry, run: "TestSessionTracker_OvertakenRenewal", check: "before the holder's deadline",
		from: "if !logged.Promised {",
		to:   "if false {",
	}, {
		name: "hung-replica-campaigns", pkg: shard,
		testPkg: scenarios, run: "TestFailover_BesideHungApply", check: "want at most 900ms",
		from: "SlowApply: rep.appliesSlowly()",
		to:   "SlowApply: false",
	}, {
		name: "hung-leader-stays", pkg: shard,
		testPkg: scenarios, run: "TestFailover_BesideHungApply", check: "want at most 2s",
		from: "if to == nil || rep.heldToken() != 0 {",
		to:   "if true {",
	}}
}
