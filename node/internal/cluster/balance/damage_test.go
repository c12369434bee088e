package balance

import "testing"

// A shard leaves a damaged owner even for an unfit node. It stays if only that owner can work on it, unless
// the owner yields.
func TestChooseOwner_Damage(t *testing.T) {
	damaged := candidate{node: "a", unfit: true, damaged: true}
	worker := candidate{node: "a", unfit: true, damaged: true, runsOwn: true, freeSlots: 9}
	yielding := worker
	yielding.yields = true
	for name, c := range map[string]struct {
		owner, other candidate
		want         string
	}{
		"ToUnfit":      {damaged, candidate{node: "b", unfit: true}, "b"},
		"NotToDamaged": {damaged, candidate{node: "b", unfit: true, damaged: true}, "a"},
		"OnlyWorker":   {worker, candidate{node: "b"}, "a"},
		"Yielding":     {yielding, candidate{node: "b"}, "b"},
	} {
		if got := chooseOwner([]candidate{c.other, c.owner}, "a"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
