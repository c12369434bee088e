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
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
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
		refused := errors.Is(err, base.ErrConflict) || errors.Is(err, base.ErrInvalid) || errors.Is(err, base.ErrNoSpace)
		// The pause is random, so that one of two coordinators gets ahead.
		if refused || attempt == maxAttempts || !syncx.Sleep(ctx, rand.N(c.Runtime.AttemptTimeout())) {
			return errors.Join(err, syncx.Cause(ctx))
		}
	}
}

// attempt plans again from a new survey, so it continues whatever an earlier attempt or another
// coordinator has left. Every check comes before propose, which is the first step that cannot be undone.
func (c *coordinator) attempt(ctx context.Context) error {
	v, plan, err := c.replan(ctx)
	if err != nil || len(plan.Steps) == 0 {
		return err
	}
	surveyed := time.Now()
	if err := c.chooseSources(ctx, v, plan.Steps); err != nil {
		return err
	}
	if err := c.transferCopies(ctx, plan); err != nil {
		return err
	}
	if time.Since(surveyed) > c.Runtime.AttemptTimeout() {
		if err := c.checkUnchanged(ctx, v); err != nil {
			return err
		}
	}
	intents, err := c.propose(ctx, v, plan)
	if err != nil {
		return err
	}
	return c.startGroups(ctx, plan, intents)
}

// replan returns what remains to be done, unless that is more than the operator has confirmed.
func (c *coordinator) replan(ctx context.Context) (survey, Plan, error) {
	v := c.survey(ctx, c.members(true), reportRequest{Probe: c.confirmed.Expel})
	if err := cmp.Or(c.checkSilent(v), c.checkComplete(v)); err != nil {
		return v, Plan{}, err
	}
	plan, err := c.plan(v, c.options)
	if err != nil {
		return v, Plan{}, err
	}
	return v, plan, c.confirmed.covers(v, plan)
}

// transferCopies gives a spare copy to each source that lacks its step's data. A spare copy has no vote,
// so the old group can still continue if the recovery goes no further.
func (c *coordinator) transferCopies(ctx context.Context, plan Plan) error {
	for _, step := range plan.Steps {
		if !step.needsTransferTo(step.Source.Node) {
			continue
		}
		q := sendRequest{Shard: step.Shard, To: step.Source.Node}
		if _, err := ask[struct{}](ctx, c.Service, workTimeout, step.Copies[0].Node, topicSend, q); err != nil {
			return fmt.Errorf("send shard %d to node %s: %w", step.Shard, c.name(q.To), err)
		}
	}
	return nil
}

// checkUnchanged repeats the checks of an earlier survey. Measuring and sending a large shard takes long
// enough for a missing node to return, and that node must then not be expelled.
func (c *coordinator) checkUnchanged(ctx context.Context, earlier survey) error {
	now, _, err := c.replan(ctx)
	if err == nil && !slices.Equal(set(now.survivors()), set(earlier.survivors())) {
		return errors.New("the members have changed")
	}
	return err
}

// propose makes every survivor accept an intent for each step. A majority would not do, because any
// survivor may still vote in the old group, or be the source of another coordinator.
func (c *coordinator) propose(ctx context.Context, v survey, plan Plan) (map[int]owner.Intent, error) {
	q := acceptRequest{Layouts: v.layouts, Expel: plan.Expel, Intents: map[int]owner.Intent{}}
	q.Notes.Origins = map[int]datadir.OriginNote{}
	for _, r := range v.reports {
		q.Expel = set(q.Expel, r.Expelled)
	}
	for _, step := range plan.Steps {
		intent, err := c.intentFor(v, step)
		if err != nil {
			return nil, err
		}
		q.Intents[step.Shard] = intent
		q.Notes.Origins[step.Shard] = datadir.OriginNote{Epoch: intent.Epoch, From: string(step.Origin), Date: step.Date}
	}
	c.begun = true
	_, errs := syncx.TryMap(v.survivors(), func(id string) (struct{}, error) {
		return ask[struct{}](ctx, c.Service, c.Runtime.Timing().Request, id, topicAccept, q)
	})
	return q.Intents, errors.Join(errs...)
}

// intentFor continues the latest attempt if that attempt does the same, so that two coordinators help
// each other. Otherwise it returns an intent that supersedes all attempts.
//
// The source of any earlier attempt may have started its group, and issued tokens, just before it was
// lost. The new epoch and the new base therefore exceed those of every intent, committed or not.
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

// startGroups starts the new groups. The system shard goes first, because the other groups need it to grow.
// After that, each source works through its shards.
func (c *coordinator) startGroups(ctx context.Context, plan Plan, intents map[int]owner.Intent) error {
	bySource := map[string][]Step{}
	for _, step := range plan.Steps {
		if step.Shard != 0 {
			bySource[step.Source.Node] = append(bySource[step.Source.Node], step)
		} else if err := c.startAtSource(ctx, step, intents[0]); err != nil {
			return err
		}
	}
	errs := syncx.Map(slices.Collect(maps.Values(bySource)), func(steps []Step) (err error) {
		for _, step := range steps {
			err = errors.Join(err, c.startAtSource(ctx, step, intents[step.Shard]))
		}
		return err
	})
	return errors.Join(errs...)
}

func (c *coordinator) startAtSource(ctx context.Context, step Step, intent owner.Intent) error {
	q := startRequest{Shard: step.Shard, Intent: intent}
	if step.Origin == FromBackup {
		return c.startGroup(ctx, q, func(state backup.FirstState) error { return state.FromFile(ctx, c.options.Backup, step.Section) })
	}
	layouts, err := ask[[]*wire.ReplicaSet](ctx, c.Service, workTimeout, intent.Source, topicStart, q)
	c.Cluster.LearnAll(layouts)
	return err
}

// awaitOwners tells all members of the new groups, and waits until the groups serve.
func (c *coordinator) awaitOwners(ctx context.Context) error {
	c.survey(ctx, c.members(true), reportRequest{})
	ctx, cancel := context.WithTimeout(ctx, c.Runtime.Timing().Request+c.Runtime.Timing().Lease)
	defer cancel()
	_, errs := syncx.TryMap(c.confirmed.Steps, func(x Step) (*wire.Identity, error) { return c.Routers.Routers[x.Shard].Identify(ctx, 0) })
	return errors.Join(errs...)
}
