package fsm

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

func markOp(at time.Duration, revision, token uint64) *fsmpb.Op {
	return &fsmpb.Op{Kind: &fsmpb.Op_MarkTime{MarkTime: &fsmpb.MarkTime{Time: int64(at), Revision: revision, Token: token}}}
}

// mark adds a mark for the current state.
func (s *shard) mark(at time.Duration) {
	s.t.Helper()
	x := s.m.NextMark()
	s.want(fsmpb.Result_OK, markOp(at, x.Revision, x.Token))
}

// Over years of busy and idle periods, no age is too high or more than 1% too low, and the timeline
// stays small.
func TestTimeline_Thinning(t *testing.T) {
	const week = 7 * 24 * time.Hour
	r := rand.New(rand.NewPCG(1, 2))
	var line Timeline
	var written []time.Duration // by revision and token, from 1
	now := time.Duration(0)
	for i := range 20_000 {
		now += time.Second << r.IntN(20-i/1000)
		if r.IntN(4) > 0 {
			written = append(written, now)
		}
		line.add(timeMark{now, Revision(len(written)), Token(len(written))})
	}
	old := line.OlderThan(week)
	for i, at := range written {
		age := now - at
		if got := line.sinceToken(Token(i + 1)); got > age || got < age/100*99 {
			t.Fatalf("token %d: got the age %v, want %v or up to 1%% less", i+1, got, age)
		}
		isOld, mayBeOld, mustBeOld := Revision(i+1) <= old, age > week, age > week/100*101
		if isOld != mayBeOld && isOld != mustBeOld {
			t.Fatalf("revision %d has the age %v, and revisions up to %d count as older than a week", i+1, age, old)
		}
	}
	if len(line.marks) > 3000 {
		t.Errorf("got %d marks after %v, want at most 3,000", len(line.marks), now)
	}
}

// A mark cannot go back, repeat, or cover changes that have not happened. It needs format 6.
func TestMachine_MarkTime_Refused(t *testing.T) {
	s := owned(t)
	s.do(putOp("k", "v"), raiseOp(5))
	s.want(fsmpb.Result_INVALID, markOp(5, 1, 0))
	s.do(raiseOp(6))
	s.want(fsmpb.Result_CONFLICT, markOp(-1, 1, 0))
	s.want(fsmpb.Result_OK, markOp(5, 1, 0))
	s.want(fsmpb.Result_CONFLICT, markOp(5, 1, 0))
	s.want(fsmpb.Result_CONFLICT, markOp(6, 0, 0))
	s.want(fsmpb.Result_INVALID, markOp(6, 2, 0))
	s.want(fsmpb.Result_INVALID, markOp(6, 1, s.m.NextMark().Token+1))
	s.want(fsmpb.Result_INVALID, markOp(maxMarkTime+1, 1, 0))
}

// importingVisitor passes jobs and records to an importer.
type importingVisitor struct{ *Importer }

func (importingVisitor) Session(Token, string) error { return nil }
func (importingVisitor) Grant(ExportedGrant) error   { return nil }

// reimported returns a new shard with the exported content of s.
func (s *shard) reimported() *shard {
	s.t.Helper()
	check := func(err error) {
		s.t.Helper()
		if err != nil {
			s.t.Fatal(err)
		}
	}
	snapshot, err := s.m.Prepare()
	check(err)
	defer snapshot.Close()
	start, err := snapshot.Summary()
	check(err)
	start.Revision += 1000
	next := &shard{t: s.t, db: openDB(s.t, vfs.NewMem()), index: start.Applied}
	im, err := NewImporter(next.db, 7, 3, start)
	check(err)
	defer im.Close()
	for position, more := []byte(nil), true; more; more = position != nil {
		position, err = snapshot.Export(position, 1, importingVisitor{im})
		check(err)
	}
	check(im.Finish())
	next.m, err = Open(next.db, 7, 3, Options{})
	check(err)
	next.claim("b", 1)
	return next
}

// Ages continue across the upgrade to format 6 and across imports, and no period counts twice.
func TestTimeline_UpgradeAndImport(t *testing.T) {
	const second = time.Second
	s := owned(t)
	write := func(name string) {
		id := s.session(name)
		granted := s.want(fsmpb.Result_OK, lockOf(fsmpb.Lock_JOB, id, 1, name))
		s.do(doneOp(id, 2, name, granted.Token, "", time.Hour, 7), ttlOp(name, "", time.Hour))
	}
	want := func(name string, record, job time.Duration) {
		t.Helper()
		r, _ := s.m.Get([]byte(name))
		j, _ := s.m.KeptJob([]byte(name))
		if got := s.m.Timeline().RecordAge(Timed{Mod: r.Mod, TTL: r.TTL, Age: r.Age}); got != record || j.Age != job {
			t.Errorf("%s: got the ages %v and %v, want %v and %v", name, got, j.Age, record, job)
		}
	}
	write("old")
	s.do(ageOp(ref("old", 1, 70*second)), passOp(0, maxPass), passOp(maxPass, 10*second), raiseOp(6))
	s.mark(100 * second)
	s.want(fsmpb.Result_CONFLICT, ageOp(ref("old", 1, 80*second)))
	s.want(fsmpb.Result_CONFLICT, passOp(s.m.Passed(), second))
	write("new")
	s.mark(200 * second)
	s.mark(250 * second)
	s.mark(300 * second)
	write("unmarked")
	for imports := range time.Duration(3) {
		want("old", (70+198+99*imports)*second, (10+200+100*imports)*second)
		want("new", (99+99*imports)*second, (100+100*imports)*second)
		want("unmarked", 99*imports*second, 100*imports*second)
		s = s.reimported()
		s.mark(second)
		s.mark(101 * second)
	}
}
