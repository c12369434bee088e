package topology

import (
	"strings"
	"testing"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// The nodes that are low on space are reported if a shard's quorum depends on them. Leaving
// replicas count, because they vote until their replacements have caught up.
func TestLowSpaceNodesInQuorum(t *testing.T) {
	nodes := func(names string) (rs []*wire.Replica) {
		for _, name := range strings.Split(names, "") {
			rs = append(rs, &wire.Replica{Node: name})
		}
		return rs
	}
	for name, tt := range map[string]struct{ replicas, leaving, low, dead, want string }{
		"One":                      {"abc", "", "a", "", ""},
		"Two":                      {"abc", "", "ac", "", "ac"},
		"OneBesideADeadOne":        {"abc", "", "a", "b", "a"},
		"Alone":                    {"a", "", "a", "", "a"},
		"OneThatLeaves":            {"bcd", "a", "a", "", ""},
		"OneBesideOneThatLeaves":   {"bcd", "a", "ac", "", "ca"},
		"OneBesideADeadThatLeaves": {"bcd", "a", "c", "a", "c"},
		"TwoThatLeave":             {"bde", "ac", "ac", "", "ac"},
	} {
		t.Run(name, func(t *testing.T) {
			low := lowSpaceNodesInQuorum(&wire.ReplicaSet{Replicas: nodes(tt.replicas), Leaving: nodes(tt.leaving)}, func(node string) (membership.Member, bool) {
				m := membership.Member{Record: membership.Record{Low: strings.Contains(tt.low, node)}, State: membership.Alive}
				return m, !strings.Contains(tt.dead, node)
			})
			if got := strings.Join(low, ""); got != tt.want {
				t.Errorf("%+v: got %q", tt, got)
			}
		})
	}
}
