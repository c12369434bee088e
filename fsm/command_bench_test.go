package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

// script generates operations round by round, and predicts the tokens and revisions they will get.
type script struct {
	id, other Token  // sessions of the nodes n and m
	heard     uint64 // the first session's Life.Heard
	seq       uint64 // shared by both sessions
	round     int
	token     uint64 // the last token issued
	revision  uint64 // the latest revision
}

func (s *script) next() uint64  { s.seq++; return s.seq }
func (s *script) grant() uint64 { s.token++; return s.token }
func (s *script) change() uint64 {
	s.revision++
	return s.revision
}

// scripts covers every operation except Raise and Release, which only a hand-over uses. Each round
// ends in the state in which it began.
func scripts() map[string]func(s *script) []*fsmpb.Op {
	value := string(make([]byte, 64))
	key := func(s *script) string { return fmt.Sprintf("key/%04d", s.round%1000) }
	lock := func(s *script, kind fsmpb.Lock_Kind) *fsmpb.Op { return lockOf(kind, s.id, s.next(), "x") }
	return map[string]func(s *script) []*fsmpb.Op{
		"open+end": func(s *script) []*fsmpb.Op {
			return []*fsmpb.Op{openOp(fmt.Sprint("a", s.round), 1, time.Second), endOp(Token(s.grant()))}
		},
		"open+end-former": func(s *script) []*fsmpb.Op {
			node := fmt.Sprint("a", s.round)
			s.grant()
			return []*fsmpb.Op{openOp(node, 1, time.Second), {Kind: &fsmpb.Op_EndFormer{EndFormer: &fsmpb.EndFormer{Node: node, Incarnation: 2}}}}
		},
		"renew": func(s *script) []*fsmpb.Op { return []*fsmpb.Op{renewOp(s.id)} },
		"checkpoint": func(s *script) []*fsmpb.Op {
			op := checkpointOp(s.id, time.Millisecond)
			op.GetCheckpoint().Sessions[0].Heard = s.heard
			return []*fsmpb.Op{op}
		},
		"lock+unlock": func(s *script) []*fsmpb.Op {
			return []*fsmpb.Op{lock(s, fsmpb.Lock_LOCK), unlockOf(fsmpb.Lock_LOCK, "x", s.grant())}
		},
		"lock+cancel": func(s *script) []*fsmpb.Op {
			s.grant()
			return []*fsmpb.Op{lock(s, fsmpb.Lock_LOCK), cancelOp(s.id, s.next(), s.seq-1)}
		},
		"lock+started+revoke+force": func(s *script) []*fsmpb.Op {
			token := s.grant()
			return []*fsmpb.Op{lock(s, fsmpb.Lock_LOCK), startedOp(fsmpb.Lock_LOCK, "x", token), revokeOp(fsmpb.Lock_LOCK, "x"), forceOp(fsmpb.Lock_LOCK, "x", token)}
		},
		"campaign+value+transfer+resign": func(s *script) []*fsmpb.Op {
			const kind = fsmpb.Lock_ELECTION
			// The place in the queue also takes a token.
			first, _, second := s.grant(), s.grant(), s.grant()
			return []*fsmpb.Op{
				lock(s, kind), valueOp(kind, "x", first, value), lockOf(kind, s.other, s.next(), "x"), transferOp(kind, "x", first, "m"), unlockOf(kind, "x", second),
			}
		},
		"permit+permits+release": func(s *script) []*fsmpb.Op {
			return []*fsmpb.Op{permitOp(s.id, s.next(), "x", 2), permitsOp("x", 3), unlockOf(fsmpb.Lock_LOCK, "x", s.grant())}
		},
		"job+done+forget": func(s *script) []*fsmpb.Op {
			token := s.grant()
			s.grant() // the completion number
			return []*fsmpb.Op{lock(s, fsmpb.Lock_JOB), doneOp(0, 0, "x", token, value, time.Hour, 0), forgetOp("x", 0)}
		},
		"pass-time": func(s *script) []*fsmpb.Op {
			return []*fsmpb.Op{passOp(time.Duration(s.round)*time.Second, time.Second)}
		},
		"put":        func(s *script) []*fsmpb.Op { return []*fsmpb.Op{putOp(key(s), value)} },
		"add":        func(s *script) []*fsmpb.Op { return []*fsmpb.Op{addOp(key(s), 1)} },
		"touch":      func(*script) []*fsmpb.Op { return []*fsmpb.Op{touchOp()} },
		"cas+delete": func(s *script) []*fsmpb.Op { return []*fsmpb.Op{casOp(key(s), 0, value), deleteOp(key(s))} },
		"put+prefix": func(s *script) []*fsmpb.Op { return []*fsmpb.Op{putOp(key(s), value), prefixOp("key/")} },
		"txn-of-2": func(s *script) []*fsmpb.Op {
			return []*fsmpb.Op{txnOp(nil, part(putOp("a", value)), part(putOp("b", value)))}
		},
		"ttl+expire":    func(s *script) []*fsmpb.Op { return timed(s, key(s), value, expireOp) },
		"ttl+age":       func(s *script) []*fsmpb.Op { return timed(s, key(s), value, ageOp) },
		"put+compact":   func(s *script) []*fsmpb.Op { return []*fsmpb.Op{putOp(key(s), value), compactOp(Revision(s.change()))} },
		"ephemeral-put": func(s *script) []*fsmpb.Op { return []*fsmpb.Op{ephemeralOp(s.id, s.next(), key(s), value)} },
	}
}

// timed puts a record with a TTL, followed by an operation of the owner on that record.
func timed(s *script, key, value string, then func(...*fsmpb.RecordRef) *fsmpb.Op) []*fsmpb.Op {
	mod := s.change()
	op := then(ref(key, Revision(mod), time.Second))
	if op.GetExpireRecords() != nil {
		s.change() // the record is deleted
	}
	return []*fsmpb.Op{ttlOp(key, value, time.Minute), op}
}

// BenchmarkMachine_Apply_Each applies each kind of operation, one per entry, together with its
// setup and cleanup operations.
func BenchmarkMachine_Apply_Each(b *testing.B) {
	for name, script := range scripts() {
		b.Run(name, func(b *testing.B) { each(b, script) })
	}
}

func each(b *testing.B, rounds func(s *script) []*fsmpb.Op) {
	db, err := pebble.Open(b.TempDir(), &pebble.Options{Logger: quiet{b}, MemTableSize: 16 << 20})
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close()
	m, err := Open(db, 1, 1, Options{})
	if err != nil {
		b.Fatal(err)
	}
	x := &shard{t: b, db: db, m: m}
	x.claim("a", 1)
	s := &script{id: x.session("n"), other: x.session("m")}
	s.token = uint64(s.other)
	if session, ok := m.Session(s.id); ok {
		s.heard = uint64(session.Heard)
	}
	var es []Entry
	for ; s.round < b.N; s.round++ {
		for _, op := range rounds(s) {
			op.Low = op.Seq - min(op.Seq, 64)
			es = append(es, Entry{x.index + 1 + uint64(len(es)), encode(b, batchEntry(x.stamp, op))})
		}
	}
	b.ReportAllocs()
	b.ResetTimer()
	for i := range es {
		done, err := m.Apply(es[i : i+1])
		if err != nil {
			b.Fatal(err)
		}
		if res := done[0].Results; len(res) != 1 || res[0].Status != fsmpb.Result_OK && res[0].Status != fsmpb.Result_QUEUED && res[0].Status != fsmpb.Result_RELEASED {
			b.Fatalf("entry %d: got %v, expected tokens up to %d", i, done[0], s.token)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(len(es)), "ns/command")
}

// BenchmarkEntry encodes and decodes an entry of 100 puts, as the owner and each replica do. It
// also measures the stored form of a record.
func BenchmarkEntry(b *testing.B) {
	var ops []*fsmpb.Op
	for i := range uint64(100) {
		ops = append(ops, by(1, i+1, i, putOp(fmt.Sprintf("key/%06d", i), string(make([]byte, 64)))))
	}
	e := batchEntry(1, ops...)
	data := encode(b, e)
	b.Run("encode", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := e.MarshalVT(); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("decode", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if command.Parse(data) == nil {
				b.Fatal("not decoded")
			}
		}
	})
}
