package main

// promiseMutants break the rules by which voters keep sessions alive.
func promiseMutants() []mutant {
	const owner, expiry, scenarios = "node/internal/shard/owner", "node/internal/shard/expiry", "node/internal/scenario/sick"
	const router = "node/internal/client/router"
	return []mutant{{
		name: "promise-ignores-drift", pkg: owner,
		testPkg: owner, run: "TestModel_Promises", check: "while its holder trusts it",
		from: "max(until, now+Stretch(ttl))",
		to:   "max(until, now+ttl)",
	}, {
		name: "promise-is-taken-back", pkg: owner,
		testPkg: owner, run: "TestModel_Promises", check: "while its holder trusts it",
		from: "max(until, now+Stretch(ttl))",
		to:   "now + Stretch(ttl)",
	}, {
		name: "half-of-the-voters-suffice", pkg: owner,
		testPkg: owner, run: "TestModel_Promises", check: "while its holder trusts it",
		from: "2*len(ended) > a.Voters",
		to:   "2*len(ended) >= a.Voters",
	}, {
		name: "voter-counts-twice", pkg: owner,
		testPkg: owner, run: "TestModel_Promises", check: "while its holder trusts it",
		from: "!slices.Contains(ended, b.Replica)",
		to:   "!slices.Contains(ended[:0], b.Replica)",
	}, {
		name: "half-of-the-promises-suffice", pkg: owner,
		testPkg: owner, run: "TestModel_Promises", check: "while its holder trusts it",
		from: "2*len(counted) > reader.Voters",
		to:   "2*len(counted) >= reader.Voters",
	}, {
		name: "promise-counts-twice", pkg: owner,
		testPkg: owner, run: "TestModel_Promises", check: "while its holder trusts it",
		from: " && !slices.Contains(counted, p.Replica)",
		to:   "",
	}, {
		name: "promise-of-nonmember-counts", pkg: owner,
		testPkg: owner, run: "TestModel_Promises", check: "while its holder trusts it",
		from: "slices.Contains(reader.Members, p.Replica) && ",
		to:   "",
	}, {
		name: "stale-reader-counts-promises", pkg: owner,
		testPkg: router, run: "TestRenewal_Count_OtherMembership", check: "TwoChangesAhead",
		from: " && MayAnswer(reader.Committed, p.PriorChange)",
		to:   "",
	}, {
		name: "promise-counts-before-first-read", pkg: expiry,
		testPkg: expiry, run: "TestPromises_Renew_AfterStart", check: "before the first read",
		from: "if p.committed != 0 {",
		to:   "if true {",
	}, {
		name: "memberships-split-promises", pkg: router,
		testPkg: scenarios, run: "TestVoters_SplitMemberships", check: "kept by promises",
		from: "p.PriorChange = r.log.GetPriorChange()",
		to:   "p.PriorChange = 1<<64 - 1",
	}, {
		name: "holder-asks-only-layout", pkg: router,
		testPkg: scenarios, run: "TestVoters_OutsideLayout", check: "kept by promises",
		from: "x.Router.lastState.Store(part.voter)",
		to:   "",
	}, {
		name: "changes-outrun-all-readers", pkg: "node/internal/cluster/reconcile",
		testPkg: scenarios, run: "TestVoters_SuccessiveChanges", check: "kept by promises",
		from: "c.o.ReadMembers(ctx, ",
		to:   "host.Members(ctx, local.ID, ",
	}, {
		name: "voter-start-is-no-contact", pkg: expiry,
		testPkg: scenarios, run: "TestVoters_Restart", check: "still trusts",
		from: "p.since = owner.MembersSince(voter.GetChange(), p.first, p.clock.now())",
		to:   "p.since = -time.Hour",
	}, {
		name: "owner-ignores-voters", pkg: expiry,
		testPkg: scenarios, run: "TestVoters_Restart", check: "still trusts",
		from: "owner.Silent(e.answers, e.asked)",
		to:   "true",
	}, {
		name: "promise-outlasts-logged-ttl", pkg: owner,
		testPkg: owner, run: "TestModel_Promises", check: "while its holder trusts it",
		from: "min(want, h.least)",
		to:   "want",
	}, {
		name: "ttl-shrinks-under-promise", pkg: owner,
		testPkg: owner, run: "TestModel_Promises", check: "while its holder trusts it",
		from: "if h.askedUntil > now+want {",
		to:   "if false {",
	}, {
		name: "overtaken-rise-is-trusted", pkg: owner,
		testPkg: owner, run: "TestModel_Promises", check: "while its holder trusts it",
		from: "if sent > h.loweredAt {",
		to:   "if true {",
	}, {
		name: "promised-ttl-is-not-logged", pkg: expiry,
		testPkg: scenarios, run: "TestVoters_LongerTTLSurvivesRestarts", check: "still trusts",
		from: "cmp.Or(x.ttl, x.logged))",
		to:   "s.TTL)",
	}, {
		name: "stale-voter-answers", pkg: expiry,
		testPkg: expiry, run: "TestPromises_MembershipChange", check: "during the change",
		from: "if !owner.MayAnswer(p.committed, priorChange) {",
		to:   "if false {",
	}, {
		name: "new-members-are-no-contact", pkg: expiry,
		testPkg: expiry, run: "TestPromises_MembershipChange", check: "after the change",
		from: " || p.voter.GetChange() != voter.GetChange()",
		to:   "",
	}, {
		name: "hot-session-counts-from-log", pkg: expiry,
		testPkg: scenarios, run: "TestOwnerRenewals_Failover", check: "still trusts",
		from: "if s.Promised { //",
		to:   "if true { //",
	}, {
		name: "start-covers-later-change", pkg: owner,
		testPkg: expiry, run: "TestPromises_MembershipChange", check: "after the change",
		from: " && change <= s.Committed",
		to:   "",
	}, {
		name: "promised-session-stays-hot", pkg: expiry,
		testPkg: scenarios, run: "TestVoters_Upgrade", check: "kept by promises",
		from: "s.Hot = s.Hot && !x.promised",
		to:   "s.Hot = s.Hot || x.promised",
	}, {
		name: "holder-assumes-promises", pkg: "node/internal/client/session",
		testPkg: scenarios, run: "TestVoters_Upgrade", check: "without promises",
		from: "s.promised = slices.Contains(res.GetExists(), true)",
		to:   "s.promised = true",
	}, {
		name: "voter-ignores-recall", pkg: expiry,
		testPkg: expiry, run: "TestPromises_Renew", check: "after a recall",
		from: "case x.refused:",
		to:   "case false:",
	}, {
		name: "laggard-confirms-recall", pkg: expiry,
		testPkg: expiry, run: "TestSessionTracker_Judge_Recall", check: "want 0 recalls",
		from: "if applied >= token {",
		to:   "if applied+1 >= token {",
	}, {
		name: "recall-drops-promises", pkg: expiry,
		testPkg: expiry, run: "TestSessionTracker_Judge_Recall", check: "want the promised",
		from: "s.Session = owner.Recalled(s.Session, e.asked, until, now)",
		to:   "",
	}, {
		name: "sessions-are-never-recalled", pkg: expiry,
		testPkg: scenarios, run: "TestVoters_EndlessChanges", check: "for the dead holder's lock",
		from: "if len(recalls) > 0 {",
		to:   "if false {",
	}, {
		name: "promise-is-too-short", pkg: expiry,
		run: "holder-in-failover", check: overlap,
		from: "owner.Promise(x.until, now, ttl)",
		to:   "owner.Promise(x.until, now, ttl/4)",
	}, {
		// Holders give up 5% early, so a smaller error would cause no overlap.
		name: "promise-ends-early", pkg: owner,
		run: "holder-without-owner", check: overlap,
		from: "max(until, now+Stretch(ttl))",
		to:   "max(until, now+ttl*9/10)",
	}, {
		name: "assumed-renewal-ends-grace", pkg: expiry,
		testPkg: expiry, run: "TestSessionTracker_RenewedSince", check: "was renewed since",
		from: "s.heard >= at",
		to:   "max(s.Renewed, s.heard) >= at",
	}}
}
