package main

// resizeMutants break the rules by which a lease or a TTL changes while it is held.
func resizeMutants() []mutant {
	const owner, scenarios = "node/internal/shard/owner", "node/internal/scenario/sick"
	return []mutant{{
		name: "longer-lease-is-not-logged", pkg: "node/internal/shard",
		testPkg: scenarios, run: "TestLongerLeaseIsAwaited", check: "still trusts",
		from: "int64(o.planLease(lease))",
		to:   "int64(o.rt.Config.OwnerLease)",
	}, {
		name: "longer-ttl-is-not-logged", pkg: "node/internal/shard/expiry",
		testPkg: "node/internal/shard/expiry", run: "TestSessionTracker_OvertakenRenewal", check: "would not wait",
		from: "owner.LoggedTTL(s.Session, x.ttl)",
		to:   "s.TTL",
	}, {
		name: "lease-shrinks-at-once", pkg: owner,
		testPkg: owner, run: "TestModel_Walks/ShrinkingLease", check: "own the shard at once",
		from: "max(want, deadline-confirmed)",
		to:   "want",
	}, {
		name: "ttl-shrinks-at-once", pkg: owner,
		testPkg: owner, run: "TestModel_Walks/ShrinkingTTL", check: "while its holder trusts it",
		from: "max(ttl, s.TTL-passed)",
		to:   "max(ttl, -passed)",
	}}
}
