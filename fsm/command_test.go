package fsm

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

// Parse gives the same result as the protobuf library, which binaries without the generated decoder
// use. Otherwise replicas would diverge. Parse does not retain its input.
func FuzzParse(f *testing.F) {
	for _, op := range []*fsmpb.Op{putOp("k", "v"), ttlOp("k", "", 5e9), addOp("n", -3), endOp(1), txnOp(nil, readPart("n"), part(deleteOp("k"))), {}} {
		f.Add(mustEncode(f, batchEntry(1, op)))
	}
	f.Add([]byte{0x78, 1})    // an unknown field
	f.Add([]byte{0x0a, 1, 1}) // a known field with the wrong wire type
	f.Fuzz(func(t *testing.T, data []byte) {
		command.Parse(data)
		want := new(fsmpb.Entry)
		if proto.Unmarshal(data, want) != nil {
			return
		}
		b := mustEncode(t, want)
		got := command.Parse(b)
		clear(b)
		if !proto.Equal(got, want) {
			t.Errorf("%x: got %v, want %v", data, got, want)
		}
	})
}

// Another node's request is proposed only if the protobuf library decodes it to the same value.
func FuzzMachine_Takes(f *testing.F) {
	for _, node := range []string{"a", "\xff"} {
		for _, op := range []*fsmpb.Op{
			{Kind: &fsmpb.Op_OpenSession{OpenSession: &fsmpb.OpenSession{Node: node}}},
			{Kind: &fsmpb.Op_EndFormer{EndFormer: &fsmpb.EndFormer{Node: node}}},
			{Kind: &fsmpb.Op_Transfer{Transfer: &fsmpb.Transfer{Node: node}}},
		} {
			f.Add(mustEncode(f, op))
		}
	}
	m := newShard(f, Options{}).m
	f.Fuzz(func(t *testing.T, data []byte) {
		op := new(fsmpb.Op)
		if op.UnmarshalVT(data) != nil || !m.Takes(op) {
			return
		}
		b, got := mustEncode(t, batchEntry(1, op)), new(fsmpb.Entry)
		if err, want := proto.Unmarshal(b, got), command.Parse(b); err != nil || !proto.Equal(got, want) {
			t.Errorf("%x: got %v, %v, want %v", data, got, err, want)
		}
	})
}

// mustEncode encodes m as a node does.
func mustEncode(t testing.TB, m interface{ MarshalVT() ([]byte, error) }) []byte {
	t.Helper()
	b, err := m.MarshalVT()
	if err != nil {
		t.Fatal(err)
	}
	return b
}
