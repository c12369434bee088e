package query

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// newMachine returns a state at revision 4 whose history begins at revision 3.
func newMachine(t *testing.T) *fsm.Machine {
	t.Helper()
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	m, err := fsm.Open(db, 1, 1, fsm.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for i, text := range []string{
		`claim{node:"n" term:1 lease:1}`,
		`batch{stamp:1 ops{put{key:"a"}} ops{put{key:"a" value:"x"}} ops{put{key:"b"}} ops{delete{key:"a"}} ops{compact{oldest:3}}}`,
	} {
		e := new(fsmpb.Entry)
		if err := prototext.Unmarshal([]byte("version:1 "+text), e); err != nil {
			t.Fatal(err)
		}
		data, _ := e.MarshalVT()
		if _, err := m.Apply([]fsm.Entry{{Index: uint64(i + 1), Data: data}}); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// A page tells apart what is absent, what is compacted, and what this replica has yet to reach.
func TestPages(t *testing.T) {
	m, key := newMachine(t), []byte("a")
	const a = `{key:"a" value:"x" create:1 mod:2 version:2}`
	const deletion = `changes{revision:4 deleted:true record{key:"a" mod:4} prev` + a + `}`
	for name, c := range map[string]struct {
		got  proto.Message
		want string
	}{
		"Record/Absent":     {Record(m, &wire.Read{Key: key}), ``},
		"Record/Past":       {Record(m, &wire.Read{Key: key, At: 2}), `found:true record` + a},
		"Record/Compacted":  {Record(m, &wire.Read{Key: key, At: 1}), `compacted:3`},
		"Records/Limit":     {Records(m, &wire.ListRecords{At: 3, Limit: 1}), `revision:3 more:true records` + a},
		"Records/Compacted": {Records(m, &wire.ListRecords{At: 1}), `compacted:3`},
		"Records/Future":    {Records(m, &wire.ListRecords{At: 9}), `revision:4`},
		"Changes/Position":  {Changes(m, &wire.ChangesRequest{}), `next:5 revision:4`},
		"Changes/Prefix":    {Changes(m, &wire.ChangesRequest{From: 3, Prefix: key}), `next:5 revision:4 ` + deletion},
		"Changes/KeysOnly":  {Changes(m, &wire.ChangesRequest{From: 4, KeysOnly: true}), `next:5 revision:4 changes{revision:4 record{key:"a"}}`},
		"Changes/Compacted": {Changes(m, &wire.ChangesRequest{From: 2}), `revision:4 compacted:3`},
		"Changes/Future":    {Changes(m, &wire.ChangesRequest{From: 9, Skip: 2}), `next:9 skip:2 revision:4`},
		"History":           {History(m, &wire.Former{Key: key, Limit: 9}), `revision:4 ` + deletion},
		"Jobs/None":         {Jobs(m, &wire.ListJobs{}), ``},
	} {
		want := c.got.ProtoReflect().New().Interface()
		if err := prototext.Unmarshal([]byte(c.want), want); err != nil {
			t.Fatal(err)
		}
		if !proto.Equal(c.got, want) {
			t.Errorf("%s: got %v, want %v", name, c.got, want)
		}
	}
}

// An unreadable state gives no page, because an empty page would say that nothing exists.
func TestPages_Unreadable(t *testing.T) {
	m := newMachine(t)
	m.Close()
	for _, page := range []proto.Message{
		Record(m, &wire.Read{}), Records(m, &wire.ListRecords{}), Jobs(m, &wire.ListJobs{}),
		Changes(m, &wire.ChangesRequest{From: 3}), History(m, &wire.Former{Limit: 1}),
	} {
		if page.ProtoReflect().IsValid() {
			t.Errorf("got a %T, want nil", page)
		}
	}
}
