package fsm

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// What the protobuf library decodes, as binaries without the generated decoder do, parse decodes to the same: else replicas would differ. It keeps none of the bytes.
func FuzzParse(f *testing.F) {
	for _, op := range []*fsmpb.Op{putOp("k", "v"), ttlOp("k", "", 5e9), addOp("n", -3), endOp(1), txnOp(nil, readPart("n"), part(deleteOp("k"))), {}} {
		b, err := batchEntry(1, op).MarshalVT()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte{0x78, 1})    // an unknown field
	f.Add([]byte{0x0a, 1, 1}) // a known one of another wire type
	f.Fuzz(func(t *testing.T, data []byte) {
		parse(data)
		want := new(fsmpb.Entry)
		if proto.Unmarshal(data, want) != nil {
			return
		}
		b, err := want.MarshalVT() // as an owner proposes it
		if err != nil {
			t.Fatal(err)
		}
		got := parse(b).entry
		clear(b)
		if !proto.Equal(got, want) {
			t.Errorf("%x: got %v, want %v", data, got, want)
		}
	})
}
