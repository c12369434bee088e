package main

import "slices"

// The names of the checks that catch mutants.
const (
	earlyGrant  = "no early grant"
	overlap     = "no overlap"
	tokens      = "rising tokens"
	appliedOnce = "applied once"
	bankSums    = "bank sums"
	entitySums  = "entity sums"
	splits      = "safe splits"
	cronOrder   = "cron in order"
	oneDelivery = "one delivery"
	heldCalls   = "calls under a hold"
)

func catalog() []mutant {
	return slices.Concat(leaseMutants(), resizeMutants(), timelineMutants(), upgradeMutants(), recoveryMutants(), definitionMutants(), clockBaseMutants(), unknownFieldMutants(), holdMutants(), taskMutants(), failingWorkMutants(), sleepMutants(), logMutants(), sessionMutants(), promiseMutants(), reachMutants(), featureMutants(), callMutants(), forwardMutants(), testedSleepMutants(), durabilityMutants(), damageMutants(), moveMutants(), shutdownMutants(), electionMutants())
}

// leaseMutants break the wait for the previous owner.
func leaseMutants() []mutant {
	return []mutant{{
		name: "lease-wait-300ms-short", pkg: "node/internal/shard/owner", run: "refused-owner", check: earlyGrant,
		from: "p.Wait = Stretch(last.Lease)",
		to:   "p.Wait = Stretch(last.Lease) - 300*time.Millisecond",
	}, {
		name: "lease-wait-uses-own-setting", pkg: "node/internal/shard", run: "lagging-voter", check: overlap,
		from: "plan := owner.PlanClaim(",
		to:   "last.Lease = rep.rt.Config.OwnerLease; plan := owner.PlanClaim(",
	}, {
		name: "lease-counts-from-reply", pkg: "node/internal/shard", run: "distant-owner", check: overlap,
		from: "owner.LeaseUntil(t0, o.length.trusted)",
		to:   "owner.LeaseUntil(o.rt.Clock.Now(), o.length.trusted)",
	}, {
		name: "lease-ignores-drift", pkg: "node/internal/shard/owner", run: "refused-owner", check: earlyGrant,
		from: "return fsm.Outlast(d)",
		to:   "return d", // 8 ms too short
	}, {
		name: "earliest-contact-counts", pkg: "node/internal/shard/owner", run: "lagging-voter", check: earlyGrant,
		from: "max(latest, v.Heard)",
		to:   "min(latest, v.Heard)",
	}, {
		name: "restart-forgets-contact", pkg: "node/internal/raft/raftnet", run: "restarted-voters", check: earlyGrant,
		from: "&contact{heard: t.started}",
		to:   "&contact{}",
	}, {
		name: "owner-vote-counts-as-silence", pkg: "node/internal/shard/owner", run: "voting-owner", check: overlap,
		from: "!ok || node == owner",
		to:   `!ok || node == ""`,
	}, {
		name: "hand-over-keeps-lease", pkg: "node/internal/shard", run: "shard-hand-over", check: overlap,
		from: "o.End(base.ErrHandedOver)\n\tvar err error",
		to:   "var err error",
	}, {
		name: "hand-over-skips-drain", pkg: "node/internal/shard", run: "shard-hand-over", check: earlyGrant,
		from: "drained = o.drain(ctx, o.rt.Config.DrainTimeout)",
		to:   "drained = true",
	}, {
		name: "notice-ends-any-token", pkg: "node/internal/shard/owner",
		testPkg: "node/internal/scenario/ownership", run: "TestHandOver_NoticeIsNotReused", check: "the former ownership",
		from: "ended != 0 && ended == last.Token",
		to:   "ended != 0",
	}, {
		name: "kept-members-outlive-change", pkg: "node/internal/raft",
		testPkg: "node/internal/raft", run: "TestDragonboat_CompletesAReadWithARemovedVoter", check: "counts as a confirmation",
		from: "kept != nil && kept.lastChange == lastChange",
		to:   "kept != nil",
	}, {
		name: "members-are-kept-during-change", pkg: "node/internal/raft",
		testPkg: "node/internal/raft", run: "TestHost_View_DuringChange", check: "the view is stale",
		from: "passed || info.change == lastChange",
		to:   "passed || info.change <= lastChange",
	}}
}

// sleepMutants break the roll calls that confirm the leases of idle shards.
func sleepMutants() []mutant {
	return []mutant{{
		name: "roll-call-is-no-contact", pkg: "node/internal/raft/raftnet", run: "sleeping-owner", check: overlap,
		from: "c.heard, c.leader, c.node = at, call.At.Leader, node",
		to:   "c.heard, c.leader, c.node = instant{c.heard.lease, at.mono.Add(-time.Second / 2)}, call.At.Leader, node",
	}, {
		name: "roll-call-needs-no-quorum", pkg: "node/internal/shard/owner", run: "sleeping-minority", check: overlap,
		from: "2*count > len(present)",
		to:   "count > 1",
	}, {
		name: "roll-call-counts-from-answer", pkg: "node/internal/shard", run: "distant-sleeper", check: overlap,
		from: "o.extend(since)",
		to:   "o.extend(o.rt.Clock.Now())",
	}, {
		name: "busy-voter-in-any-term", pkg: "node/internal/shard", run: "deposed-writer", check: overlap,
		from: "s.raft.Position(c.Shard, rep.ID)",
		to:   "c.At",
	}, {
		name: "live-node-is-present", pkg: "node/internal/shard", run: "deposed-sleeper", check: overlap,
		from: " && rep.standsAt(c.At)",
		to:   "",
	}}
}

// testedSleepMutants break the rules of sleeping shards that need an exact interleaving, or that cost
// availability instead of safety.
func testedSleepMutants() []mutant {
	const shard, scenarios = "node/internal/shard", "node/internal/scenario/ownership"
	return []mutant{{
		name: "contact-follows-position", pkg: "node/internal/raft/raftnet",
		testPkg: "node/internal/raft/raftnet", run: "TestRollCall_ContactComesFirst", check: "rollcall_test.go",
		from: "n.f.contacts.called(h.node, r.Calls)",
		to:   "defer n.f.contacts.called(h.node, slices.Clone(r.Calls))",
	}, {
		name: "any-membership-is-present", pkg: "node/internal/shard/owner",
		testPkg: "node/internal/shard/owner", run: "TestRollCall_EveryMembership", check: "another leader",
		from: "own == called && own.Committed == own.Last",
		to:   "own.Term == called.Term",
	}, {
		name: "busy-voter-with-any-members", pkg: "node/internal/shard/owner",
		testPkg: "node/internal/shard/owner", run: "TestBusyRoll_EveryMembership", check: "another leader",
		from: " && MayAnswer(called.Committed, priorChange)",
		to:   "",
	}, {
		name: "busy-shard-calls-no-roll", pkg: shard,
		testPkg: scenarios, run: "TestLongApply_OtherShardsKeepOwner", check: "the ownership",
		from: "rep.callBusyRoll(t0, calls)",
		to:   "",
	}, {
		name: "change-suspends-roll-calls", pkg: shard,
		testPkg: scenarios, run: "TestSlowDisks_MovesKeepOwners", check: "the ownership",
		from: "owner.PresentBusy(r.at, at, rep.priorChange())",
		to:   "owner.PresentBusy(r.at, at, rep.raft.LastChange(shard, rep.ID))",
	}, {
		name: "busy-roll-is-never-replaced", pkg: shard,
		testPkg: shard, run: "TestBusyRoll_Update", check: "got the roll",
		from: "r != nil && r.at.Committed >= changed",
		to:   "r != nil",
	}, {
		name: "hung-disk-calls-roll", pkg: shard,
		testPkg: scenarios, run: "TestHungDisk_OwnerIsReplaced", check: "the ownership",
		from: " && !rep.diskHangs()",
		to:   "",
	}, {
		name: "stalled-replica-sleeps", pkg: shard,
		testPkg: scenarios, run: "TestSleep_FollowerWakesItsGroup", check: "sleeping replicas",
		from: "!rep.store.Stalled() && owner.Present(",
		to:   "owner.Present(",
	}, {
		name: "group-sleeps-without-voter", pkg: shard,
		testPkg: scenarios, run: "TestSleep_FollowerWakesItsGroup", check: "sleeping replicas",
		from: " && slices.Min(r.present) == previous",
		to:   "",
	}, {
		name: "rare-roll-call-is-enough", pkg: shard,
		testPkg: scenarios, run: "TestSleep_NeedsEveryReplica", check: "sleeping replicas",
		from: "interval <= s.rt.Timing().Election/3 && ",
		to:   "",
	}, {
		name: "roll-outlives-proposal", pkg: shard,
		testPkg: scenarios, run: "TestSleep_BlockedWriteEndsTheLease", check: "two errors",
		from: " || rep.raft.Proposals(shard) != r.proposals",
		to:   "",
	}, {
		name: "slow-disk-calls-roll", pkg: shard,
		testPkg: scenarios, run: "TestSleep_BlockedOwnerIsReplaced", check: "new owner",
		from: ", s.store.Slow()",
		to:   ", false",
	}}
}

// logMutants make the state machine apply what it must reject.
func logMutants() []mutant {
	return []mutant{{
		name: "old-stamp-accepted", pkg: "fsm", run: "late-release", check: overlap,
		from: "t == c.Token && !c.Released",
		to:   "t <= c.Token && !c.Released",
	}, {
		name: "lock-guard-ignored", pkg: "fsm", run: "frozen-holder", check: tokens,
		from: "(fsmpb.Lock_LOCK, g.Name, g.Token) != nil",
		to:   "(fsmpb.Lock_LOCK, g.Name, g.Token) != nil || true",
	}, {
		name: "retry-applied-again", pkg: "fsm", run: "lost-replies", check: appliedOnce,
		from: "ab.cacheResult(s, op.Seq, trimForCache(res))",
		to:   "",
	}}
}

// sessionMutants end a session while its holder may trust it.
func sessionMutants() []mutant {
	return []mutant{{
		name: "session-ignores-drift", pkg: "node/internal/shard/owner", run: "isolated-holder", check: earlyGrant,
		from: "s.Renewed + fsm.SessionLimit(s.TTL)",
		to:   "s.Renewed + min(s.TTL, fsm.SessionLimit(s.TTL))",
	}, {
		name: "session-counts-from-reply", pkg: "node/internal/client/session", run: "distant-holder", check: overlap,
		from: "owner.LeaseUntil(sent, ttl)",
		to:   "owner.LeaseUntil(now, ttl)",
	}, {
		name: "failover-shortens-session", pkg: "node/internal/shard/expiry",
		testPkg: "node/internal/scenario/sick", run: "TestOwnerRenewals_Failover", check: "still trusts",
		from: "r.addLocked(s, now)",
		to:   "r.addLocked(s, now-s.TTL*3/4)",
	}}
}

// callMutants run a call twice, or without its hold.
func callMutants() []mutant {
	return []mutant{{
		name: "call-retries-unknown", pkg: "node/internal/client/call", run: "lost-call-reply", check: oneDelivery,
		from: "q.Retried && !q.Idempotent",
		to:   "false",
	}, {
		name: "call-hides-unknown", pkg: "node/internal/client/call", run: "lost-call-reply", check: oneDelivery,
		from: "outcome = base.ErrUnknown",
		to:   "outcome = base.ErrNoQuorum",
	}, {
		name: "call-ignores-lease", pkg: "node", run: "deposed-callee", check: heldCalls,
		// The lease is checked on admission and again before the handler, so both checks are broken.
		from: "o := r.Local.Owned()",
		to: `return s.admit(r) }
			func (shardAdmission) Check() error { return nil }
			func (s shardRoute) admit(r *router.Router) (router.Admission, bool) { o := r.Local.LastOwnership()`,
	}, {
		name: "call-takes-other-partition", pkg: "node/pool", run: "deposed-callee", check: heldCalls,
		from: "draining bool) {\n\tpart, ok := r.Held(key)",
		to:   "draining bool) {\n\tpart, ok := r.Held(\"\")",
	}, {
		name: "call-leaves-hold-early", pkg: "node/internal/client/call", run: "slow-call", check: earlyGrant,
		from: "defer c.leave()",
		to:   "c.leave()",
	}}
}

// featureMutants break pools, entities, cron and restores.
func featureMutants() []mutant {
	return []mutant{{
		name: "pool-hand-over-skips-drain", pkg: "node/pool", run: "slow-pool", check: earlyGrant,
		from: "part.drain()",
		to:   "part.drain(); s.unlock(lock)",
	}, {
		name: "pool-half-ignores-whole", pkg: "node/pool", run: "slow-pool", check: splits,
		from: "err = s.awaitAncestors(ctx, prepared)",
		to:   "_ = prepared",
	}, {
		name: "entity-write-unguarded", pkg: "node/entity", run: "deposed-entity", check: entitySums,
		from: "shard.Guarded(h)",
		to:   "s.n.ShardAt(shard.ID())",
	}, {
		name: "entity-retry-runs-again", pkg: "node/entity", run: "lost-entity-reply", check: entitySums,
		from: "return l, false",
		to:   "return nil, false",
	}, {
		name: "message-runs-again", pkg: "node/entity", run: "bank-crash", check: bankSums,
		from: "case found || ",
		to:   "case found && false || ",
	}, {
		name: "message-lost-at-takeover", pkg: "node/entity", run: "bank-restore", check: bankSums,
		from: "page = append(page, &queuedMessage{Message: m})",
		to:   "continue",
	}, {
		name: "message-ignores-backup", pkg: "node/entity", run: "bank-restore", check: bankSums,
		from: "a.commit(ops, next, b.receipts)",
		to:   "a.commit(ops, next, false)",
	}, {
		name: "cron-cursor-stays", pkg: "node/cron", run: "late-cron", check: cronOrder,
		from: "s.advance(s.Last,",
		to:   "s.advance(s.Cursor,",
	}, {
		name: "cron-cursor-skips", pkg: "node/cron", run: "late-cron", check: cronOrder,
		from: "s.advance(s.Last,",
		to:   "s.advance(line.dueTimes(s)(s.Last),",
	}, {
		name: "cron-late-attempt-completes", pkg: "node/cron", run: "late-cron", check: cronOrder,
		from: "case st.Attempt.Token != job.Token:",
		to:   "case !st.Attempt.Due.Equal(job.Due):",
	}, {
		name: "cron-interruption-completes", pkg: "node/cron", run: "late-cron", check: cronOrder,
		from: "case result == nil:",
		to:   "case result == nil || interrupted:",
	}, {
		name: "restore-continues-tokens", pkg: "node/internal/storage/backup", run: "restores", check: tokens,
		from: "start.Passed = s.Section.Passed",
		to:   "start.Passed, start.Token = s.Section.Passed, s.Section.Token",
	}, {
		name: "restore-continues-revisions", pkg: "node/internal/storage/backup", run: "restores", check: tokens,
		from: "start.Passed = s.Section.Passed",
		to:   "start.Passed, start.Revision = s.Section.Passed, s.Section.Revision",
	}, {
		name: "restores-share-tokens", pkg: "node/internal/storage/backup", run: "restores", check: tokens,
		from: "clock := base.OnClock(now)",
		to:   "clock := base.OnClock(from[0].Time)",
	}}
}
