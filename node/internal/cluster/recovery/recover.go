package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/storage/backup"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxAttempts is how often Recover starts over because a node failed or another coordinator interfered.
const maxAttempts = 8

// Recover carries out a confirmed plan, and returns once its shards have owners.
func (s *Service) Recover(ctx context.Context, confirmation string, o Options) error {
	confirmed, err := parseConfirmation(confirmation, len(s.Cluster.Shards))
	if err != nil {
		return err
	}
	if err := s.inspect(ctx, &o); err != nil {
		return err
	}
	c := &coordinator{Service: s, confirmed: confirmed, options: o}
	err = c.run(ctx)
	if err != nil && c.begun {
		return fmt.Errorf("%w: the recovery has begun, so repeat it: %w", base.ErrUnknown, err)
	}
	return err
}

// A coordinator is one call of Recover.
type coordinator struct {
	*Service
	confirmed Plan
	options   Options
	begun     bool // a node may have accepted an intent
}

func (c *coordinator) run(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		err := c.attempt(ctx)
		if err == nil {
			return c.awaitOwners(ctx)
		}
		refused := errors.Is(err, base.ErrConflict) || errors.Is(err, base.ErrInvalid)
		// The pause is random, so that one of two coordinators gets ahead.
		if refused || attempt == maxAttempts || !syncx.Sleep(ctx, rand.N(c.Runtime.AttemptTimeout())) {
			return errors.Join(err, context.Cause(ctx))
		}
	}
}

func (c *coordinator) attempt(ctx context.Context) error {
	v := c.survey(ctx, c.members(true), reportRequest{Probe: c.confirmed.Expel})
	if err := cmp.Or(c.checkSilent(v), c.checkComplete(v)); err != nil {
		return err
	}
	plan, err := c.plan(v, c.options)
	if err != nil {
		return err
	}
	if err := c.confirmed.covers(v, plan); err != nil || len(plan.Steps) == 0 {
		return err
	}
	intents, err := c.propose(ctx, v, plan)
	if err != nil {
		return err
	}
	return c.seedAll(ctx, plan, intents)
}

// propose makes every survivor accept an intent for each step.
func (c *coordinator) propose(ctx context.Context, v survey, plan Plan) (map[int]owner.Intent, error) {
	q := acceptRequest{Layouts: v.layouts, Expel: plan.Expel, Intents: map[int]owner.Intent{}}
	for _, r := range v.reports {
		q.Expel = set(q.Expel, r.Expelled)
	}
	for _, step := range plan.Steps {
		intent, err := c.intentFor(v, step)
		if err != nil {
			return nil, err
		}
		q.Intents[step.Shard] = intent
	}
	c.begun = true
	_, errs := each(v.survivors(), func(id string) (struct{}, error) {
		return ask[struct{}](ctx, c.Service, c.Runtime.Timing().Request, id, topicAccept, q)
	})
	return q.Intents, errors.Join(errs...)
}

// intentFor continues the latest attempt if that attempt does the same, so that two coordinators help
// each other. Otherwise it returns an intent that supersedes all attempts.
func (c *coordinator) intentFor(v survey, step Step) (owner.Intent, error) {
	restored, recovered := c.Cluster.Plan.GetRestored(), v.layouts[step.Shard].GetRecovery()
	earlier := []owner.Intent{
		{Base: restored.GetBase(), Time: restored.GetTime()},
		{Epoch: step.From, Base: recovered.GetBase(), Time: recovered.GetTime()},
	}
	for _, r := range v.reports {
		earlier = append(earlier, r.Shards[step.Shard].Intent)
	}
	latest := slices.MaxFunc(earlier, func(a, b owner.Intent) int { return cmp.Compare(a.Epoch, b.Epoch) })
	contested := slices.ContainsFunc(earlier, func(x owner.Intent) bool { return x.Epoch == latest.Epoch && x != latest })
	next := latest
	next.From, next.Source, next.Term, next.Index = step.From, step.Source.Node, step.Source.Term, step.Source.Index
	if next == latest && !contested {
		return latest, nil
	}
	now := c.Runtime.Env.Date()
	next.Epoch, next.Time = latest.Epoch+1, now.UnixNano()
	for _, x := range earlier {
		above, err := backup.BaseAfter(now, x.Base, time.Unix(0, x.Time))
		if err != nil {
			return owner.Intent{}, err
		}
		next.Base = max(next.Base, above)
	}
	return next, nil
}

// seedAll starts the new groups. The system shard goes first, because the other groups need it to grow.
// After that, each source works through its shards.
func (c *coordinator) seedAll(ctx context.Context, plan Plan, intents map[int]owner.Intent) error {
	bySource := map[string][]Step{}
	for _, step := range plan.Steps {
		if step.Shard != 0 {
			bySource[step.Source.Node] = append(bySource[step.Source.Node], step)
		} else if err := c.seedAt(ctx, step, intents[0]); err != nil {
			return err
		}
	}
	_, errs := each(slices.Collect(maps.Values(bySource)), func(steps []Step) (_ struct{}, err error) {
		for _, step := range steps {
			err = errors.Join(err, c.seedAt(ctx, step, intents[step.Shard]))
		}
		return struct{}{}, err
	})
	return errors.Join(errs...)
}

func (c *coordinator) seedAt(ctx context.Context, step Step, intent owner.Intent) error {
	q := seedRequest{Shard: step.Shard, Intent: intent}
	if step.Origin == FromBackup {
		return c.seed(ctx, q, func(seed backup.Seed) error { return seed.FromFile(ctx, c.options.Backup, step.Section) })
	}
	layouts, err := ask[[]*wire.ReplicaSet](ctx, c.Service, workTimeout, intent.Source, topicSeed, q)
	c.Cluster.LearnAll(layouts)
	return err
}

// awaitOwners tells all members of the new groups, and waits until the groups serve.
func (c *coordinator) awaitOwners(ctx context.Context) error {
	c.survey(ctx, c.members(true), reportRequest{})
	ctx, cancel := context.WithTimeout(ctx, c.Runtime.Timing().Request+c.Runtime.Timing().Lease)
	defer cancel()
	_, errs := each(c.confirmed.Steps, func(x Step) (*wire.Identity, error) { return c.Routers.Routers[x.Shard].Identify(ctx, 0) })
	return errors.Join(errs...)
}
