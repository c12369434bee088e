package main

// taskMutants break the rules that keep the runs of a task's key apart.
func taskMutants() []mutant {
	const task = "node/task"
	return []mutant{{
		name: "next-holder-ignores-key-locks", pkg: task,
		testPkg: task, run: "TestMove_SlowStop/Shards", check: "while it runs on node",
		from: "err == nil && s.lockedByFormer",
		to:   "false",
	}, {
		name: "key-lock-is-unguarded", pkg: task,
		testPkg: task, run: "TestHolder_Guards", check: "a key's lock after the hold",
		from: "h.guarded().Lock(ctx, r.supervisor.lockName(), nil)",
		to:   "h.mirror.shard.Lock(ctx, r.supervisor.lockName(), nil)",
	}, {
		name: "token-grant-is-unguarded", pkg: task,
		testPkg: task, run: "TestHolder_Guards", check: "a token after the hold",
		from: "h.guarded().RLock(ctx, name, nil)",
		to:   "h.mirror.shard.RLock(ctx, name, nil)",
	}, {
		name: "former-holders-grant-stays", pkg: task,
		testPkg: task, run: "TestHolder_Guards", check: "the former holder's grant",
		from: "earlier.Token >= token",
		to:   "true",
	}, {
		name: "restart-keeps-its-token", pkg: task,
		testPkg: task, run: "TestGuarded_LateWrite/Shards", check: "has token",
		from: "h.tokens.renewals.Mark()",
		to:   "uint64(0)",
	}, {
		name: "token-grant-is-not-released", pkg: task,
		testPkg: task, run: "TestGuarded_LateWrite/Shards", check: "of the superseded run",
		from: "last.Unlock(ctx) == nil",
		to:   "true",
	}, {
		name: "placed-key-is-shared", pkg: task,
		testPkg: task, run: "TestMove_SlowStop/PerKey", check: "while it runs on node",
		from: "m.shard.Lock(ctx, s.lockName(), nil)",
		to:   "m.shard.RLock(ctx, s.lockName(), nil)",
	}, {
		name: "per-key-shares-the-gate", pkg: task,
		testPkg: task, run: "TestPerKey_WaitsForGate", check: "beside the former placement",
		from: "gate: perKeyPlacement",
		to:   `gate: ""`,
	}, {
		name: "lost-run-is-not-awaited", pkg: task,
		testPkg: task, run: "TestRun_SlowAfterLoss", check: "while it runs on node",
		from: "leftover != nil",
		to:   "false",
	}, {
		name: "lost-run-misses-restart", pkg: task,
		testPkg: task, run: "TestRestart_PartitionedRun/PerKey", check: "was not fenced",
		from: "defer s.followRestarts()()",
		to:   "",
	}, {
		name: "listing-hides-restart", pkg: task,
		testPkg: task, run: "TestRestart_LaggingWatch", check: "got stopped false",
		from: "syncx.IsClosed(m.loaded.Done())",
		to:   "false",
	}, {
		name: "restart-counts-twice", pkg: task,
		testPkg: task, run: "TestRestart_LaggingWatch", check: "restarted once: got stopped true and fenced true",
		from: "s.revision = revision",
		to:   "",
	}, {
		name: "old-write-ends-a-pause", pkg: "fsm",
		testPkg: task, run: "TestSet_Pause/Shards", check: "paused keys, want",
		from: "isTaskRecord(command.TxnOpKey(op))",
		to:   "false",
	}}
}
