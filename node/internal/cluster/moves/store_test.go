package moves

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
)

// A fakeShard is a system shard in memory.
type fakeShard struct {
	mu        sync.Mutex // guards the fields below
	downUntil time.Time
	records   []*fsmpb.Record
	commits   []time.Time // by revision, from 1
	counters  map[string]int64
}

func (f *fakeShard) Commit(_ context.Context, txn *fsmpb.Txn) (*fsmpb.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Now().Before(f.downUntil) {
		return nil, base.ErrNoQuorum
	}
	f.commits = append(f.commits, time.Now())
	result := &fsmpb.Result{}
	for _, op := range txn.GetThen() {
		switch k := op.GetKind().(type) {
		case *fsmpb.TxnOp_Add:
			f.counters[string(k.Add.GetKey())] += k.Add.GetDelta()
			result.Answers = append(result.Answers, &fsmpb.TxnAnswer{Number: f.counters[string(k.Add.GetKey())]})
		case *fsmpb.TxnOp_Put:
			f.records = append(f.records, &fsmpb.Record{Key: k.Put.GetKey(), Value: k.Put.GetValue(), Mod: uint64(len(f.commits))})
		case *fsmpb.TxnOp_Delete:
			f.records = slices.DeleteFunc(f.records, func(r *fsmpb.Record) bool { return slices.Equal(r.GetKey(), k.Delete.GetKey()) })
		}
	}
	return result, nil
}

func (f *fakeShard) List(_ context.Context, prefix string, _ bool) ([]*fsmpb.Record, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.records), func(r *fsmpb.Record) bool { return !strings.HasPrefix(string(r.GetKey()), prefix) }), nil
}

func (f *fakeShard) OlderThan(age time.Duration) fsm.Revision {
	f.mu.Lock()
	defer f.mu.Unlock()
	count, _ := slices.BinarySearchFunc(f.commits, time.Now().Add(-age), time.Time.Compare)
	return fsm.Revision(count)
}

func (f *fakeShard) usage() (writes, records, bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.records {
		bytes += len(r.GetKey()) + len(r.GetValue())
	}
	return len(f.commits), len(f.records), bytes
}

// runRecorder runs a recorder whose system shard has no quorum at first.
func runRecorder(t *testing.T, outage time.Duration, test func(*testing.T, *Recorder, *fakeShard)) {
	synctest.Test(t, func(t *testing.T) {
		shard := &fakeShard{downUntil: time.Now().Add(outage), counters: map[string]int64{}}
		rt := base.NewRuntime(base.Config{}, &env.Env{Clock: env.NewVirtual(time.Now())}, hclog.NewNullLogger(), nil)
		rt.ID.Node = "self"
		r := NewRecorder(rt, "self", nil, nil, shard)
		go r.Run(t.Context()) // Stops with the test.
		test(t, r, shard)
	})
}

func wantStored(t *testing.T, r *Recorder, s Subject, want int) {
	t.Helper()
	if got, _ := r.Stored(t.Context(), s); len(got) != want {
		t.Errorf("%.20q: got %d entries, want %d", s, len(got), want)
	}
}

// The oldest entries make room, and errors displace no change of holder.
func TestRecorder_SizeIsBounded(t *testing.T) {
	runRecorder(t, 0, func(t *testing.T, r *Recorder, shard *fakeShard) {
		key := func(round, i int) string { return fmt.Sprintf("%d/%0500d", round, i) }
		for round := range 10 {
			for i := range 1000 {
				r.changes.add(r.newEntry(Key("set", key(round, i)), 1))
				r.Failed("set", key(round, i), 1, key(round, i))
			}
			time.Sleep(time.Hour)
			if _, _, bytes := shard.usage(); bytes > 4<<20 {
				t.Fatalf("round %d: got %d bytes, want at most 4 MiB", round, bytes)
			}
		}
		wantStored(t, r, Key("set", key(0, 0)), 0)
		wantStored(t, r, Key("set", key(7, 0)), 1)
	})
}

// Entries wait for a quorum, cause no writes while they age, and then expire. The holder still knows since
// when it has the key.
func TestRecorder_LifeOfAnEntry(t *testing.T) {
	runRecorder(t, 10*time.Minute, func(t *testing.T, r *Recorder, shard *fakeShard) {
		began := time.Now()
		r.Began(Shard(1), 1)
		r.changes.add(r.newEntry(Shard(1), 1))
		time.Sleep(retention - time.Hour)
		wantStored(t, r, Shard(1), 1)
		time.Sleep(retention)
		if writes, records, _ := shard.usage(); writes != 2 || records != 0 {
			t.Errorf("got %d writes and %d records, want one record that was written and deleted", writes, records)
		}
		if got := r.entryOf(t.Context(), Shard(1).below(2)).At; !got.Equal(began) {
			t.Errorf("got a hold since %v, want %v", got, began)
		}
	})
}

func TestRecorder_EndlessFailuresCauseFewWrites(t *testing.T) {
	runRecorder(t, 0, func(t *testing.T, r *Recorder, shard *fakeShard) {
		const runs = 24 * 60 * 2
		for i := range runs {
			time.Sleep(30 * time.Second)
			r.Failed("set", "key", fsm.Token(i+1), fmt.Sprint("attempt ", i))
		}
		r.Flush(t.Context())
		if writes, _, _ := shard.usage(); writes > 110 {
			t.Errorf("got %d writes in a day, want about four in an hour", writes)
		}
		stored, _ := r.Stored(t.Context(), Failure("set", "key"))
		if got := stored.Latest(Failure("set", "key")); got.Token != runs {
			t.Errorf("got %+v, want run %d", got, runs)
		}
	})
}

// Repeats, corrections and the two sides of a vacancy each make one change.
func TestEntries_Changes(t *testing.T) {
	a, b, whole, half := Node{"1", "a"}, Node{"2", "b"}, Partition("p", 1, 3), Partition("p", 4, 6)
	entries := Entries{
		{Subject: whole, Token: 1, Details: Details{To: a}},
		{Subject: whole, Token: 2, Details: Details{From: Node{ID: "1"}, To: b, Cause: Crash, Corrected: true}},
		{Subject: whole, Token: 2, Details: Details{From: a, To: b, Cause: LeaseExpired}},
		{Subject: whole, Token: 2, Details: Details{From: b, Cause: Shutdown}},
		{Subject: half, Token: 3, Details: Details{To: a, Cause: Placed}},
		{Subject: half, Token: 3, Details: Details{To: a, Cause: Placed}},
		{Subject: Partition("p", 1, 6), Token: 4, Details: Details{To: b, Cause: Placed}},
	}
	var got []string
	for _, e := range entries.Changes(half) {
		got = append(got, fmt.Sprintf("%s %s %s", e.From.Name, e.To.Name, e.Cause))
	}
	if diff := cmp.Diff([]string{"b a shutdown", "a b crash"}, got); diff != "" {
		t.Error(diff)
	}
}

// Any bytes are safe as a segment, and survive as a key.
func FuzzSegment(f *testing.F) {
	f.Add([]byte(`[{"kind":"shard","keys":["MQ=="],"tokens":[]}]`))
	f.Add([]byte("\xff"))
	f.Fuzz(func(t *testing.T, data []byte) {
		decodeSegment(data, []Subject{Shard(1)})
		want := []Entry{{Key("set", string(data)), 1<<63 + 1, time.UnixMilli(5), Details{Cause: Crash}}}
		segment, _ := encodeSegment(want)
		if diff := cmp.Diff(want, decodeSegment(segment, []Subject{want[0].Subject})); diff != "" {
			t.Error(diff)
		}
	})
}
