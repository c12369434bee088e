package entity

import (
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// store replaces an entity's state behind its holder's back.
func (r *rig) store(key, state string, version uint32) {
	record := &pb.Record{}
	must(readStored(r.t.Context(), r.shard(), keys.State(key), record))
	record.State = &pb.State{Value: []byte(state), Version: version}
	harness.MustPut(r.t, r.shard(), keys.State(key), string(marshalStored(record)))
}

// Unreadable state fails only its own key, and neither calls nor alarms overwrite it. After a repair,
// the alarm runs.
func TestState_Unreadable(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		for key, damage := range map[string]func(key string){
			"state":   func(key string) { r.store(key, `{"Balance":"x"}`, 0) },
			"version": func(key string) { r.store(key, `{}`, 1) },
			"format":  func(key string) { harness.MustPut(t, r.shard(), keys.State(key), "\x02") },
			"record":  func(key string) { harness.MustPut(t, r.shard(), keys.State(key), "\x01\xff") },
		} {
			r.do(key, wakeIn(time.Second))
			r.do("beside "+key, wakeIn(time.Second))
			good := r.record(key)
			damage(key)
			bad := r.record(key)
			time.Sleep(2 * time.Second)
			expect(t, r.try(t.Context(), key, edit((*Entity[account]).Delete)), refused, node.ErrBadValue)
			expect(t, errOf(r.client().op.CallWithID(t.Context(), key, "id", r.number(add(1)))), refused, node.ErrBadValue)
			r.want("beside "+key, account{Rung: 1})
			must(r.shard().CompareAndSwap(t.Context(), bad.Key, bad.Mod, good.Value, nil))
			r.Await("the alarm", harness.Throttle(func() bool { return r.info(key).Alarm.IsZero() }))
			r.want(key, account{Rung: 1})
		}
	})
}

// Older state is upgraded for every handler, and stored in the new form only when it changes.
func TestState_Upgrade(t *testing.T) {
	setup{opts: Options{Version: 2}}.run(t, func(t *testing.T, r *rig) {
		r.client().OnUpgrade(func(version uint32, stored []byte) (account, error) {
			dollars, err := strconv.Atoi(string(stored))
			return account{Balance: 100 * dollars, Note: fmt.Sprint(version)}, err
		})
		r.store("a", "3", 1)
		r.do("a", wakeIn(time.Hour))
		if r.info("a").Version != 1 {
			t.Error("an unchanged state was rewritten")
		}
		r.do("a", add(1))
		r.want("a", account{Balance: 301, Note: "1"})
		if r.info("a").Version != 2 {
			t.Error("the changed state has the old version")
		}
	})
}

// Without OnUpgrade, Read fails if a field seems renamed, but not if one was added or removed. Handlers
// run as in earlier releases, with one warning.
func TestState_NoUpgrade(t *testing.T) {
	setup{opts: Options{Version: 2}}.run(t, func(t *testing.T, r *rig) {
		for _, state := range []string{`{"Dollars":3}`, `{"Dollars":3,"Rung":1}`, `{"Account":{"Balance":3,"Rung":1}}`} {
			r.store(state, state, 1)
			expect(t, errOf(r.client().Read(t.Context(), state)), refused, node.ErrBadValue)
			expect(t, r.try(t.Context(), state, add(1)), succeeded)
		}
		if got := r.log.Count("OnUpgrade"); got != 1 {
			t.Errorf("got %d warnings, want 1", got)
		}
		for _, state := range []string{`{"Balance":3}`, `{"balance":3,"Rung":0,"Removed":1}`} {
			r.store(state, state, 1)
			r.await(state, account{Balance: 3}, 0)
			r.want(state, account{Balance: 3})
		}
	})
}

// Entities leave memory past the bound and when idle, and are loaded again.
func TestState_Eviction(t *testing.T) {
	setup{opts: Options{MaxMemory: 10_000, IdleTimeout: time.Second}}.run(t, func(t *testing.T, r *rig) {
		for k := range 100 {
			r.do(fmt.Sprint(k%50), add(1))
		}
		time.Sleep(time.Millisecond)
		if got := must(StatsOf(t.Context(), r.Node(0), "accounts")); got.Memory > 10_000 || got.Active < 5 || got.Active > 10 {
			t.Errorf("got %+v, want 5 to 10 entities in at most 10,000 bytes", got)
		}
		time.Sleep(2 * time.Second)
		if got := must(StatsOf(t.Context(), r.Node(0), "accounts")); got.Active != 0 || got.Memory != 0 {
			t.Errorf("got %+v, want nothing in memory", got)
		}
		r.want("0", account{Balance: 2})
	})
}

// A result's lifetime adds up over ownerships, however their clocks differ.
func TestExpireResults(t *testing.T) {
	const minute = 60_000
	r, q := &pb.Record{Tenure: 1}, &pb.Request{Seq: 1}
	addResult(r, q, nil, 1000*minute)
	for _, step := range []struct {
		ownership uint64
		now       int64
		kept      bool
	}{{1, 1002 * minute, true}, {2, 2 * minute, true}, {3, minute, true}, {3, minute + 1, false}} {
		expireResults(r, step.ownership, step.now)
		if lane, _ := findResult(r, q); (lane != nil) != step.kept {
			t.Errorf("%+v: got %v", step, lane)
		}
	}
}

// goldenRecord has every field of format 1. Every later release must read it.
const goldenRecord = "\x01" + "\x0a\x06\x0a\x02{}\x10\x02" + "\x12\x0a\x08\x05\x12\x01i\x18\x03\x22\x01e" + "\x18\x06" +
	"\x22\x1a\x0a\x01c\x10\x07\x18\x08\x22\x11\x08\x01\x10\x09\x1a\x0b\x08\x02\x12\x01b\x1a\x01m\x22\x01\x01" +
	"\x29\x0a\x00\x00\x00\x00\x00\x00\x00" + "\x30\x0b"

// The stored names and values never change.
func TestStored_Golden(t *testing.T) {
	reply := &pb.Reply{Status: pb.Reply_FAILED, Body: []byte("b"), Matches: [][]byte{[]byte("m")}, Codes: []uint32{1}}
	got, want := &pb.Record{}, &pb.Record{
		State: &pb.State{Value: []byte("{}"), Version: 2}, Wake: 6, Tenure: 10, Written: 11,
		Alarm:   &pb.Alarm{Due: 5, Id: []byte("i"), Failures: 3, Error: []byte("e")},
		Callers: []*pb.Caller{{Id: []byte("c"), Floor: 7, Expires: 8, Lanes: []*pb.Lane{{Lane: 1, Seq: 9, Reply: reply}}}},
	}
	if err := unmarshalStored(node.Record{Value: []byte(goldenRecord)}, got); err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}
	id := callID("accounts", "a/b", &pb.Request{Operation: "run", IdempotencyKey: []byte("id")})
	for _, c := range []struct{ got, want, shardKey string }{
		{string(marshalStored(want)), goldenRecord, ""},
		{string(must(json.Marshal(placement{storedFormat, "p", 6, 4}))), `{"format":1,"pool":"p","buckets":6,"shards":4}`, ""},
		{keyspace.Kinds + "accounts", "oarlock/entities/accounts", "oarlock/entities/"},
		{keys.State("a/b"), "oarlock/entity/accounts/s/a/b", "a/b"},
		{keys.Marker(3, "a/b"), "oarlock/entity/accounts/m/000003/a/b", "a/b"},
		{markerOf(want), "\x01\x12\x04\x08\x05\x18\x03\x18\x06", ""},
		{keys.Result(id, "a/b"), "oarlock/entity/accounts/r/b2b353895d6a6538d2b713ace49a73f4/a/b", "a/b"},
		{keys.Wake(keyspace.Wake{Bucket: 3, At: 6, Key: "a/b"}), "oarlock/entity/accounts/w/000003/0000000000000000006/a/b", "a/b"},
	} {
		if c.got != c.want || keyspace.ShardKey(c.got) != c.shardKey {
			t.Errorf("got %q with the shard key %q, want %q and %q", c.got, keyspace.ShardKey(c.got), c.want, c.shardKey)
		}
	}
	for code, want := range []error{ErrCycle, call.ErrPanic, node.ErrTooLarge, node.ErrBadValue} {
		expect(t, errorOf(&pb.Reply{Status: pb.Reply_FAILED, Codes: []uint32{uint32(code)}}, nil), failed, want)
	}
}

// Any record that decodes can take the result of any request that decodes.
func FuzzStored(f *testing.F) {
	f.Add([]byte(goldenRecord), []byte("\x22\x01c\x28\x0a"))
	f.Fuzz(func(t *testing.T, value, request []byte) {
		r, q := &pb.Record{}, &pb.Request{}
		keys.ParseWake(string(value))
		if unmarshalStored(node.Record{Value: value}, r) != nil || q.UnmarshalVT(request) != nil {
			return
		}
		expireResults(r, 1, 0)
		addResult(r, q, nil, 0)
		if lane, _ := findResult(r, q); lane == nil {
			t.Errorf("the result of %v is not in %v", q, r)
		}
	})
}
