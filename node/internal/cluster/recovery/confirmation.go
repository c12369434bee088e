package recovery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/oarlock/oarlock/node/internal/base"
)

// stepFormat has a step's shard, epoch, term and index.
const stepFormat = "%d.%d.%d.%d"

// Confirmation returns what an operator agrees to, as a list of the nodes and the steps.
func (p Plan) Confirmation() string {
	parts := slices.Clone(p.Expel)
	for _, x := range p.Steps {
		parts = append(parts, fmt.Sprintf(stepFormat, x.Shard, x.From, x.Source.Term, x.Source.Index))
	}
	return strings.Join(parts, "_")
}

// parseConfirmation returns the parts of a plan that its confirmation has. shards includes the system shard.
func parseConfirmation(text string, shards int) (Plan, error) {
	var p Plan
	for part := range strings.SplitSeq(text, "_") {
		var x Step
		_, err := fmt.Sscanf(part, stepFormat, &x.Shard, &x.From, &x.Source.Term, &x.Source.Index)
		if uuid.Validate(part) == nil {
			p.Expel = append(p.Expel, part)
		} else if err == nil && x.Shard >= 0 && x.Shard < shards {
			p.Steps = append(p.Steps, x)
		}
	}
	if len(p.Steps) == 0 || p.Confirmation() != text {
		return Plan{}, fmt.Errorf("%w: %.80q is not the confirmation of a plan that recovers a shard", base.ErrInvalid, text)
	}
	return p, nil
}

// covers returns nil if the plan for the survey does no more than the confirmed plan p allows.
//
// Minutes may pass while a person reads a plan. That person has checked only the listed nodes, and has
// accepted only the listed loss. Another source or a better copy needs no new consent. A shard that is
// in a later epoch and works has been recovered already, which makes a repeated call harmless.
func (p Plan) covers(v survey, now Plan) error {
	changed := func(what string) error {
		return fmt.Errorf("%w: the plan is outdated, because %s: make a new plan", base.ErrConflict, what)
	}
	for _, x := range p.Steps {
		if v.epoch(x.Shard) <= x.From && v.hasQuorum(x.Shard) {
			return changed(fmt.Sprintf("shard %d has a quorum", x.Shard))
		}
	}
	for _, id := range now.Expel {
		if !slices.Contains(p.Expel, id) {
			return changed(fmt.Sprintf("node %s would be removed too", id))
		}
	}
	for _, x := range now.Steps {
		i := slices.IndexFunc(p.Steps, func(y Step) bool { return y.Shard == x.Shard && y.From == x.From })
		if i < 0 {
			return changed(fmt.Sprintf("shard %d has stopped since", x.Shard))
		}
		if x.Source.compare(p.Steps[i].Source.Position) < 0 {
			return changed(fmt.Sprintf("the best copy of shard %d is gone", x.Shard))
		}
	}
	return nil
}
