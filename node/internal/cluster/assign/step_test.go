package assign

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Stored steps and sent reports must stay readable, so their bytes never change.
const (
	goldenStep   = "\x01\x09\x02\x01a\x02bc\x00\x09\x01\x15\x00\x00"
	goldenReport = "\x01\x08\x02\x00\x00\xc0\x3f\x04\x00\x00\x00\x00"
)

func TestStep_Golden(t *testing.T) {
	want := Step{Full: true, Size: 4, Moves: []Move{{0, Slot{"a", Placed}}, {2, Slot{"bc", Load}}, {3, Slot{}}}}
	if got := string(want.Encode()); got != goldenStep {
		t.Errorf("got %q, want %q", got, goldenStep)
	}
	if got, err := DecodeStep([]byte(goldenStep)); err != nil || !cmp.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func TestReport_Golden(t *testing.T) {
	want := Report{Size: 8, Rates: []Rate{{2, 1.5}, {7, 0}}}
	if got := string(want.Encode()); got != goldenReport {
		t.Errorf("got %q, want %q", got, goldenReport)
	}
	if got, err := DecodeReport([]byte(goldenReport)); err != nil || !cmp.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

// A step with a larger size splits each partition in place before it moves any.
func TestStep_Apply(t *testing.T) {
	got, err := Step{Size: 4, Moves: []Move{{3, Slot{"b", Placed}}}}.Apply(Table{{"a", Count}, {}})
	if want := (Table{{"a", Split}, {}, {"a", Split}, {"b", Placed}}); err != nil || !cmp.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	if _, err := (Step{Size: 2}).Apply(got); err == nil {
		t.Error("a step that shrinks the table was applied")
	}
}

// The largest table fits into a record of 512 KiB, with 2,000 workers.
func TestStep_Size(t *testing.T) {
	table := make(Table, MaxPartitions)
	for p := range table {
		table[p] = Slot{fmt.Sprintf("%036d", p%2000), OverCap}
	}
	if got := len(FullStep(table).Encode()); got > 512<<10 {
		t.Errorf("got %d bytes", got)
	}
}

// Estimates are smoothed, fill gaps with the mean, ignore other sizes and halve at a doubling.
func TestEstimates(t *testing.T) {
	var e Estimates
	e.Add(3, Report{3, []Rate{{0, 10}, {1, 20}}})
	e.Add(3, Report{3, []Rate{{1, 70}}})
	e.Add(3, Report{6, []Rate{{5, 1000}}})
	if got, want := e.Loads(3), []float64{10, 40, 25}; !cmp.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := e.Loads(6), []float64{5, 20, 12.5, 5, 20, 12.5}; !cmp.Equal(got, want) {
		t.Errorf("doubled: got %v, want %v", got, want)
	}
}

// Whatever decodes can be used without a panic, and survives a round trip.
func FuzzDecode(f *testing.F) {
	f.Add([]byte(goldenStep))
	f.Add([]byte(goldenReport))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := DecodeStep(b); err == nil {
			s.Apply(make(Table, 2))
			if again, err := DecodeStep(s.Encode()); err != nil || !cmp.Equal(again, s) {
				t.Errorf("got %v, %v, want %v", again, err, s)
			}
		}
		if r, err := DecodeReport(b); err == nil {
			new(Estimates).Add(r.Size, r)
			if again, err := DecodeReport(r.Encode()); err != nil || !cmp.Equal(again, r) {
				t.Errorf("got %v, %v, want %v", again, err, r)
			}
		}
	})
}
