package assign

import "testing"

// A closed worker loses only what it refuses, and gets only what it tries or no other worker has room for.
func TestPlan_Restriction(t *testing.T) {
	trial := Restriction{Closed: true, Unfit: true, Trial: UnitsOf(2, 3)}
	for name, c := range map[string]struct {
		a           Worker
		maxOfB      int
		table, want string // the worker of each partition; x is gone
	}{
		"Refuses":       {a: Worker{Restriction: Restriction{Closed: true, Refused: UnitsOf(1, 10)}}, table: "aabb", want: "abbb"},
		"GetsNothing":   {a: Worker{Restriction: Restriction{Closed: true}}, table: "xbbb", want: "bbbb"},
		"NoOtherRoom":   {a: Worker{Restriction: Restriction{Closed: true}}, maxOfB: 3, table: "xbbb", want: "abbb"},
		"Trial":         {a: Worker{Restriction: trial, Tier: TierUnfit}, table: "abbb", want: "bbaa"},
		"TrialUnderMax": {a: Worker{Restriction: trial, Max: 1}, table: "abbb", want: "bbab"},
		"Draining":      {a: Worker{Restriction: trial, Tier: TierDraining}, table: "abbb", want: "bbbb"},
	} {
		c.a.ID, c.a.Weight = "a", 1
		in := Input{Workers: []Worker{c.a, {ID: "b", Weight: 1, Max: c.maxOfB}}}
		for _, id := range c.table {
			in.Table = append(in.Table, Slot{Worker: string(id)})
		}
		got := []byte(c.table)
		for _, m := range Plan(in) {
			copy(got[m.Partition:], m.Worker)
		}
		if string(got) != c.want {
			t.Errorf("%s: got the table %s from %s, want %s", name, got, c.table, c.want)
		}
	}
}
