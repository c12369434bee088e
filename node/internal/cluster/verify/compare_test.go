package verify

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// Only samples of one index are compared, and only a majority of all replicas says which copy is good.
func TestJudge(t *testing.T) {
	for name, c := range map[string]struct {
		samples  string // each has an index and a hash
		replicas int
		want     string
	}{
		"Equal":           {"1a 1a 1a", 3, "good good good"},
		"Outvoted":        {"1a 1b 1a", 3, "good different good"},
		"OtherIndex":      {"1a 2b 1a", 3, "good skipped good"},
		"Tie":             {"1a 1b", 3, "undecided undecided"},
		"AllDiffer":       {"1a 1b 1c", 3, "undecided undecided undecided"},
		"EqualMinority":   {"1a 1a", 5, "compared compared"},
		"PluralityOfFive": {"1a 1a 1b", 5, "undecided undecided undecided"},
	} {
		var samples []sample
		for i, s := range strings.Fields(c.samples) {
			samples = append(samples, sample{replicaID{Replica: uint64(i)}, uint64(s[0]), uint64(s[1])})
		}
		v := judge(samples, c.replicas)
		got := slices.Repeat([]string{"skipped"}, len(samples))
		for _, id := range v.compared {
			got[id.Replica] = "compared"
		}
		for _, id := range v.good {
			got[id.Replica] = "good"
		}
		for _, d := range v.different {
			got[d.Replica] = map[bool]string{false: "different", true: "undecided"}[d.NoMajority]
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

// A check is due after a day, and a date from a wrong clock does not postpone it for long.
func TestRecord_Due(t *testing.T) {
	now := time.Now()
	for age, want := range map[time.Duration]bool{-time.Minute: false, 23 * time.Hour: false, period - time.Minute: true, -30 * period: true} {
		if got := (record{Ended: now.Add(-age)}).due(now); got != want {
			t.Errorf("after %v: got %v, want %v", age, got, want)
		}
	}
	if !decodeRecord([]byte("{")).due(now) {
		t.Error("no check is due after an unreadable record")
	}
}

// A majority that includes a replica that was outvoted before neither clears that replica nor outvotes another.
func TestRejudge_Majority(t *testing.T) {
	wrong, copied, good := replicaID{Replica: 1}, replicaID{Replica: 2}, replicaID{Replica: 3}
	samples := []sample{{wrong, 1, 'a'}, {copied, 1, 'a'}, {good, 1, 'b'}}
	got := rejudge(samples, 3, record{Different: []difference{{wrong, false}}})
	if want := []difference{{wrong, false}, {copied, true}, {good, true}}; len(got.good) > 0 || !slices.Equal(got.different, want) {
		t.Errorf("after a lost vote: got %+v, want the differences %+v", got, want)
	}
	got = rejudge(samples, 3, record{Different: []difference{{wrong, true}, {good, true}}})
	if want := []difference{{good, false}}; len(got.good) != 2 || !slices.Equal(got.different, want) {
		t.Errorf("after a tie: got %+v, want the differences %+v", got, want)
	}
}

// Without a majority, an outvoted replica stays outvoted, and only the other replicas put each other in doubt.
func TestRejudge_NoMajority(t *testing.T) {
	a, b, c := replicaID{Replica: 1}, replicaID{Replica: 2}, replicaID{Replica: 3}
	earlier := record{Different: []difference{{a, false}}}
	for name, tt := range map[string]struct {
		samples []sample
		want    []difference
	}{
		"OneOther":     {[]sample{{a, 1, 'a'}, {b, 1, 'b'}}, []difference{{a, false}}},
		"OthersAgree":  {[]sample{{a, 1, 'a'}, {b, 1, 'b'}, {c, 1, 'b'}}, []difference{{a, false}}},
		"OthersDiffer": {[]sample{{a, 1, 'a'}, {b, 1, 'b'}, {c, 1, 'c'}}, []difference{{a, false}, {b, true}, {c, true}}},
	} {
		if got := rejudge(tt.samples, 5, earlier); len(got.good) > 0 || !slices.Equal(got.different, tt.want) {
			t.Errorf("%s: got %+v, want the differences %+v", name, got, tt.want)
		}
	}
}

// A lost vote counts until the replica is good, even if the check could not read the record.
func TestRecord_DifferencesAfter(t *testing.T) {
	a := replicaID{Replica: 1}
	outvoted, undecided := []difference{{a, false}}, []difference{{a, true}}
	for name, tt := range map[string]struct {
		earlier []difference
		verdict verdict
		want    []difference
	}{
		"Tie":      {outvoted, verdict{different: undecided}, outvoted},
		"Skipped":  {outvoted, verdict{}, outvoted},
		"Good":     {outvoted, verdict{good: []replicaID{a}}, nil},
		"LostVote": {undecided, verdict{different: outvoted}, outvoted},
	} {
		if got := (record{Different: tt.earlier}).differencesAfter(tt.verdict); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}
