package fsm

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

func commonOps() []*fsmpb.Op {
	return []*fsmpb.Op{allOp(1, 2, "x", "y"), unlockOp(1, 3, "x", 4), ttlOp("k", "v", 5e9)}
}

// A command.Decoder decodes any input as Parse does, regardless of earlier inputs, and never
// modifies a name or value that it has returned.
func FuzzOpDecoder(f *testing.F) {
	all := mustEncode(f, batchEntry(1, append(commonOps(), guarded(lockOp(1, 5, "z"), fsmpb.Guard_LOCK, "x", 4), putOp("k", ""), endOp(1), &fsmpb.Op{})...))
	claim := mustEncode(f, claimEntry(&fsmpb.Claim{Node: "a"}))
	for _, seed := range [][]byte{all, all[:len(all)-1], slices.Concat(all, all), slices.Concat(all, claim), slices.Concat(all, claim, all), {0x20, 1}, {0x22, 2, 0x10, 1}} {
		f.Add(seed)
	}
	before := mustEncode(f, batchEntry(1, slices.Repeat(commonOps(), 8)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		var d command.Decoder
		ops := d.Parse(before).GetBatch().GetOps()
		name, value := ops[len(ops)-3].GetLock().GetName(), ops[len(ops)-1].GetPut().GetValue()
		d.Reset()
		if got, want := d.Parse(data), command.Parse(data); !proto.Equal(got, want) {
			t.Errorf("%x: got %v, want %v", data, got, want)
		}
		if string(name) != "x" || string(value) != "v" {
			t.Errorf("%x: what was kept of the entry before is %q and %q now", data, name, value)
		}
	})
}

// Decoding the common operations allocates only the names and values that may be retained.
func TestOpDecoder_Allocations(t *testing.T) {
	const n = 100
	data := mustEncode(t, batchEntry(1, slices.Repeat([]*fsmpb.Op{lockOp(1, 2, "x"), unlockOp(1, 3, "x", 4), putOp("k", "v")}, n)...))
	var d command.Decoder
	got := testing.AllocsPerRun(10, func() {
		d.Parse(data)
		d.Reset()
	})
	if want := 3.0*n + 20; got > want {
		t.Errorf("got %v allocations, want %v at most", got, want)
	}
}
