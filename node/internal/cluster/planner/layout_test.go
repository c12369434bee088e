package planner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// replicaSet parses text such as "a1,b2,d16 c3": the node and id of each replica, followed by the
// leaving replicas.
func replicaSet(t *testing.T, text string) *wire.ReplicaSet {
	t.Helper()
	set := &wire.ReplicaSet{Generation: 7, Next: 20}
	stay, leave, _ := strings.Cut(text, " ")
	for _, x := range []struct {
		text string
		to   *[]*wire.Replica
	}{{stay, &set.Replicas}, {leave, &set.Leaving}} {
		for _, f := range strings.FieldsFunc(x.text, func(r rune) bool { return r == ',' }) {
			r := &wire.Replica{Node: f[:1]}
			if _, err := fmt.Sscan(f[1:], &r.Id); err != nil {
				t.Fatal(err)
			}
			*x.to = append(*x.to, r)
		}
	}
	return set
}

// A layout keeps the former voters until the new replicas have caught up. Until then a former voter
// can return under its id. Later its node gets a new id.
func TestNextLayout(t *testing.T) {
	settled := &wire.Identity{LaidOut: 7}
	voting := func(ids ...uint64) *wire.Identity { return &wire.Identity{LaidOut: 6, Replicas: ids} }
	caughtUp := func(ids ...uint64) *wire.Identity { return &wire.Identity{LaidOut: 6, Replicas: ids, CaughtUp: 7} }
	behind := &wire.Identity{LaidOut: 6, Replicas: []uint64{1, 2, 3}, CaughtUp: 7, Behind: "d"}
	for _, c := range []struct {
		name, old string
		said      *wire.Identity
		nodes     string
		want      string
	}{
		{"one moves", "a1,b2,c3", settled, "abd", "a1,b2,d20 c3"},
		{"the order changes", "a1,b2,c3", settled, "bac", "b2,a1,c3 "},
		{"it grows", "a1", settled, "abc", "a1,b20,c21 "},
		{"it shrinks", "a1,b2,c3,d4,e5", settled, "abc", "a1,b2,c3 "},
		{"the new one has caught up", "a1,b2,d16 c3", caughtUp(1, 2, 3), "abd", "a1,b2,d16 "},
		{"it votes already", "a1,b2,d16 c3", settled, "abd", "a1,b2,d16 "},
		{"it had caught up, and is lost", "a1,b2,d16 c3", behind, "abc", "a1,b2,c3 "},
		{"it is lost before", "a1,b2,d16 c3", voting(1, 2, 3), "abc", "a1,b2,c3 "},
		{"and another comes", "a1,b2,d16 c3", voting(1, 2, 3), "abe", "a1,b2,e20 c3"},
		{"a second one moves", "a1,b2,d16 c3", voting(1, 2, 3), "aed", "a1,e20,d16 b2,c3"},
		{"a second one moves, and the first comes back", "a1,b2,d16 c3", voting(1, 2, 3), "acd", "a1,c3,d16 b2"},
		{"the order changes meanwhile", "a1,b2,d16 c3", voting(1, 2, 3), "dab", "d16,a1,b2 c3"},
		{"nobody says who votes", "a1,b2,d16 c3", nil, "aed", "a1,e20,d16 c3"},
		{"back too late", "a1,b2,d16", voting(1, 2, 3), "abc", "a1,b2,c20 "},
	} {
		set := NextLayout(replicaSet(t, c.old), strings.Split(c.nodes, ""), c.said)
		var got [2][]string
		for i, all := range [][]*wire.Replica{set.GetReplicas(), set.GetLeaving()} {
			for _, r := range all {
				got[i] = append(got[i], fmt.Sprint(r.GetNode(), r.GetId()))
			}
		}
		if text := strings.Join(got[0], ",") + " " + strings.Join(got[1], ","); text != c.want || set.GetGeneration() != 8 {
			t.Errorf("%s: from %s to %s: got %q of generation %d, want %q of 8", c.name, c.old, c.nodes, text, set.GetGeneration(), c.want)
		}
	}
}
