package fsm

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A golden is a snapshot that was written once and must stay readable forever. The current code may
// write different bytes.
type golden struct {
	file    string
	hash    uint64
	applied uint64
	build   func(testing.TB) *shard // builds the same state, except for what the snapshot lacks
	oldest  Revision                // the first revision in its history
	frozen  bool                    // a release wrote it, so UPDATE_GOLDEN leaves it alone
}

func goldens() []golden {
	return []golden{
		// This snapshot predates the history, which therefore begins with the next change.
		{file: "v1.snapshot", hash: 0x1f4689f5213571a0, applied: 6, build: goldenShard, oldest: 4, frozen: true},
		// This snapshot has a history, ephemeral and expiring records, and every kind of result.
		{file: "v1-history.snapshot", hash: 0x8b8eb8088bfa2665, applied: 16, build: goldenConfig, oldest: 3, frozen: true},
		// This snapshot has separate values, an unfinished session cleanup and unswept history.
		{file: "v2.snapshot", hash: 0xf3d6034e1c8612b8, applied: 21, build: goldenFormat2, oldest: 19, frozen: true},
		// Format 3 changes only the values that package cron stores.
		{file: "v3.snapshot", hash: 0x5ef02d02e8b692ac, applied: 22, build: goldenFormat3, oldest: 19, frozen: true},
		// This snapshot has a session whose TTL a renewal has raised.
		{file: "v4.snapshot", hash: 0x9f5b059671e4a7f7, applied: 24, build: goldenFormat4, oldest: 19, frozen: true},
		// This snapshot has a timeline, beside the ages that earlier formats stored.
		{file: "v6.snapshot", hash: 0xa2d4d8608ee3f4a6, applied: 29, build: goldenFormat6, oldest: 19},
	}
}

// goldenConfig extends goldenShard with every feature of config records.
func goldenConfig(t testing.TB) *shard {
	s := goldenShard(t)
	a, b := s.m.state.sessionsByAge.list[0].id, s.m.state.sessionsByAge.list[1].id
	e := batchEntry(s.stamp, ttlOp("ttl/1", "x", 5e9), ttlOp("ttl/2", "y", 7e9), ephemeralOp(a, 20, "eph/1", "here"),
		ephemeralOp(b, 20, "eph/2", "there"), by(b, 21, 0, addOp("n", -3)))
	e.GetBatch().At = 1_700_000_000_000_000_000
	s.entry(e)
	second, _ := s.m.Get([]byte("ttl/2"))
	s.do(ageOp(ref("ttl/2", second.Mod, 3e9)))
	s.do(by(a, 21, 0, otherwise(txnOp(conditions(number("n", fsmpb.Condition_VERSION, fsmpb.Condition_EQUAL, 1)),
		readPart("n"), readPart("none"), part(addOp("n", 5)), part(deleteOp("ttl/1")), part(deleteOp("none")), part(putOp("p/1", "1"))),
		readPart("n"))))
	s.do(putOp("p/2", "2"), putOp("p/3", "3"))
	s.do(by(a, 22, 0, prefixOp("p/")), by(a, 23, 0, expireOp(ref("ttl/1", 4, 0), ref("ttl/2", 1, 0))))
	s.do(ttlOp("ttl/3", "", 1))
	s.do(by(a, 24, 0, expireOp(ref("ttl/3", s.m.Revision(), 0))), putOp("n", "17"))
	end := endOp(b)
	end.GetEndSessions().Expired = false
	s.do(end)
	s.do(compactOp(3))
	s.do(by(a, 25, 0, casOp("k", 1, "conflict")))
	return s
}

// goldenFormat2 raises goldenConfig to format 2 and uses every form that it adds.
func goldenFormat2(t testing.TB) *shard {
	s := goldenConfig(t)
	s.m.options.sweepStep, s.m.options.compactStep = 1, 2
	s.do(putOp("long", long("inline")), raiseOp(2), putOp("long", long("first")), ttlOp("long", long("second"), 5e9))
	id := s.session("ends")
	s.do(ephemeralOp(id, 1, "end/1", "short"), ephemeralOp(id, 2, "end/2", long("dead")), ephemeralOp(id, 3, "end/3", long("replaced")))
	s.do(endOp(id), putOp("end/3", long("alive")))
	s.do(compactOp(19))
	return s
}

func goldenFormat3(t testing.TB) *shard {
	s := goldenFormat2(t)
	s.do(raiseOp(3))
	return s
}

func goldenFormat4(t testing.TB) *shard {
	s := goldenFormat3(t)
	s.do(raiseOp(4))
	session, _ := s.m.Session(s.m.state.sessionsByAge.list[0].id)
	op := renewOp(session.ID)
	op.GetRenew().Ttls, op.GetRenew().Heard = []int64{int64(3 * session.TTL)}, []uint64{uint64(session.Heard)}
	e := batchEntry(s.stamp, op)
	e.Version = 4
	s.entry(e)
	if got, _ := s.m.Session(session.ID); got.TTL != 3*session.TTL {
		t.Fatalf("got the TTL %v, want %v", got.TTL, 3*session.TTL)
	}
	return s
}

func goldenFormat6(t testing.TB) *shard {
	s := goldenFormat4(t)
	s.do(raiseOp(6))
	s.mark(1e9)
	s.do(ttlOp("ttl/4", "marked", 9e9))
	s.mark(2e9)
	s.mark(3e9)
	return s
}

// Snapshots of every released version restore to the same state, and the machine continues from
// there.
//
// See https://github.com/etcd-io/etcd/issues/10600.
func TestMachine_Restore_Golden(t *testing.T) {
	for _, g := range goldens() {
		t.Run(g.file, func(t *testing.T) {
			file := filepath.Join("testdata", g.file)
			if os.Getenv("UPDATE_GOLDEN") != "" && !g.frozen {
				if err := os.WriteFile(file, stream(t, g.build(t).m), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			f, err := os.Open(file)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			s := newShard(t, Options{})
			if err := s.m.Restore(f, nil); err != nil {
				t.Fatal(err)
			}
			checkMirror(t, s.m)
			checkHistory(t, s.m)
			want := g.build(t)
			want.m.state.counters.oldest = g.oldest
			if diff := cmp.Diff(dumpState(want.m.state), dumpState(s.m.state)); diff != "" {
				t.Errorf("state (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(stored(t, want.db, want.m.keyspace.gen, kindRecord, kindRecord), stored(t, s.db, s.m.keyspace.gen, kindRecord, kindRecord)); diff != "" {
				t.Errorf("records (-want +got):\n%s", diff)
			}
			if got := hash(t, s.m); got != g.hash || s.m.Applied() != g.applied || s.m.Oldest() != g.oldest {
				t.Errorf("got hash %#x at %d, oldest %d; want %#x at %d, %d", got, s.m.Applied(), s.m.Oldest(), g.hash, g.applied, g.oldest)
			}
			s.index, s.stamp = s.m.Applied(), s.m.Claim().Token
			s.want(fsmpb.Result_OK, putOp("k", "goes on"))
			s.do(prefixOp(""), ephemeralOp(s.m.state.sessionsByAge.list[0].id, 99, "e", ""))
		})
	}
}
