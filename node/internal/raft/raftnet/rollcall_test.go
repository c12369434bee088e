package raftnet

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

const goldenRollCall = "\x01\xac\x02\x03\x04\x05\x06\x08\x07\x01"

// The encoding is fixed, and a damaged roll call is rejected.
func TestRollCall_Encoding(t *testing.T) {
	r := RollCall{Began: 1, Interval: 300, Calls: []Call{{3, 4, owner.Position{Leader: 5, Term: 6, Last: 8, Committed: 7}, true}}}
	if got := string(r.appendTo(nil)); got != goldenRollCall {
		t.Errorf("got %q, want %q", got, goldenRollCall)
	}
	for _, b := range []string{"", "\x01\x00", goldenRollCall[:9], goldenRollCall + "\x80", "\x01\x01\x03\x00\x05\x06\x08\x07\x01"} {
		if err := r.decode([]byte(b)); !errors.Is(err, errMalformed) {
			t.Errorf("decode %q: got %v, want %v", b, err, errMalformed)
		}
	}
}

// Whatever decodes survives a round trip.
func FuzzRollCall(f *testing.F) {
	f.Add([]byte(goldenRollCall))
	f.Fuzz(func(t *testing.T, b []byte) {
		var first, second RollCall
		if first.decode(b) != nil {
			return
		}
		if err := second.decode(first.appendTo(nil)); err != nil || !cmp.Equal(first, second) {
			t.Errorf("got %+v and %v, want %+v", second, err, first)
		}
	})
}

type attendanceFunc func(Call)

func (f attendanceFunc) Present(c Call, _ time.Duration) bool { f(c); return true }
func (attendanceFunc) Answered(string, RollCall)              {}

// A call is a contact before the replica is asked; see the model's mutant ContactRecordedAfterCheck.
// The call of a replaced process reaches no replica.
func TestRollCall_ContactComesFirst(t *testing.T) {
	for admitted, want := range map[bool][]uint64{true: {5}, false: nil} {
		var f *Factory
		var got []uint64
		f = NewFactory(Config{
			Now:        func() time.Duration { return 1 },
			Admit:      func(string, Boot) bool { return admitted },
			Attendance: attendanceFunc(func(c Call) { got = append(got, f.Contact(c.Shard).Leader) }),
		})
		err := newNet(f, 0, nil, nil).takeRollCall(append([]byte{frameRollCall}, goldenRollCall...), hello{node: "a"}, &RollCall{})
		if (err == nil) != admitted || !cmp.Equal(got, want) {
			t.Errorf("admitted %v: got contacts with %v and %v, want %v", admitted, got, err, want)
		}
	}
}
