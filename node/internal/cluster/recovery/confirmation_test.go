package recovery

import (
	"errors"
	"testing"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A confirmation that is accepted names only existing shards.
func FuzzParseConfirmation(f *testing.F) {
	f.Add("65dc77b5-88ea-42e4-85dc-bfabe06451cf_0.0.2.16_1.0.2.7")
	f.Add("2.0.0.0")
	f.Add("-1.0.0.0")
	f.Fuzz(func(t *testing.T, text string) {
		p, _ := parseConfirmation(text, 2)
		for _, x := range p.Steps {
			if x.Shard != 0 && x.Shard != 1 {
				t.Errorf("%q: got shard %d, want 0 or 1", text, x.Shard)
			}
		}
	})
}

// A confirmation covers no plan that removes or loses more.
func TestPlan_Covers(t *testing.T) {
	plan := func(from, index uint64, expel ...string) Plan {
		return Plan{Expel: expel, Steps: []Step{{From: from, Source: Copy{Position: Position{2, index}}}}}
	}
	stopped := survey{layouts: []*wire.ReplicaSet{{}}}
	working := survey{layouts: stopped.layouts, reports: map[string]report{"c": {Shards: map[int]shardReport{0: {Owns: true}}}}}
	for name, c := range map[string]struct {
		survey  survey
		now     Plan
		wantErr error
	}{
		"Same":         {stopped, plan(0, 7, "a"), nil},
		"BetterCopy":   {stopped, plan(0, 8, "a"), nil},
		"WorseCopy":    {stopped, plan(0, 6, "a"), base.ErrConflict},
		"AnotherNode":  {stopped, plan(0, 7, "a", "b"), base.ErrConflict},
		"StoppedAgain": {stopped, plan(1, 7, "a"), base.ErrConflict},
		"QuorumIsBack": {working, Plan{}, base.ErrConflict},
	} {
		if err := plan(0, 7, "a").covers(c.survey, c.now); !errors.Is(err, c.wantErr) {
			t.Errorf("%s: got %v, want %v", name, err, c.wantErr)
		}
	}
}
