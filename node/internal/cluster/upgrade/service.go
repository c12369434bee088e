package upgrade

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

const (
	defaultWait = 72 * time.Hour
	tick        = time.Second
)

var errNotOwner = errors.New("the system shard is changing its owner")

// A Service is one node's part in the wait. Set all exported fields before its first use.
type Service struct {
	Runtime *base.Runtime
	Peers   *peer.Client
	Dir     *datadir.Dir
	Cluster *topology.Cluster
	Store   topology.Store
	System  *router.Router // of the system shard
	Ask     func(ctx context.Context, to, topic string, question []byte) ([]byte, error)

	// Only Run uses these two fields.
	survey *survey     // nil without a replica of the system shard
	keeper *timekeeper // of the latest ownership, or nil

	latest atomic.Pointer[progress] // nil until this node has owned the system shard
}

// progress is the immutable result of an owner's step.
type progress struct {
	owner  *shard.Ownership
	timers map[uint32]timer
	known  reports
}

// Run takes part in the wait until ctx ends or the cluster has this binary's format.
func (s *Service) Run(ctx context.Context) {
	for pending := s.pending(); pending && ctx.Err() == nil; {
		pending = s.pending() // The last step deletes the record.
		changed := s.Peers.Gossip.Changed()
		if err := s.step(ctx); err != nil && ctx.Err() == nil {
			s.Runtime.Log.Debug("cannot time the upgrade", "err", err)
		}
		syncx.Sleep(ctx, tick/10) // Gossip may change all the time.
		syncx.SleepOrWake(ctx, changed, tick-tick/10)
	}
}

func (s *Service) pending() bool { return s.Runtime.MaxFormat() > s.Cluster.FinishedFormat() }

func (s *Service) wait() time.Duration { return cmp.Or(s.Runtime.Env.UpgradeWait, defaultWait) }

// nextFormat returns the oldest format that still has to wait.
func (s *Service) nextFormat(o *shard.Ownership) uint32 {
	return max(o.Machine().Version(), s.Cluster.FinishedFormat()) + 1
}

// step updates the survey and, on the owner, the timers. The other replicas survey too, because the
// owner may itself be an older binary that is gone when they take over.
func (s *Service) step(ctx context.Context) (err error) {
	if s.System.Local.Replica() == nil {
		s.survey = nil
		return nil
	}
	if s.survey == nil {
		s.survey = &survey{began: s.Runtime.Clock.Now()}
	}
	ctx, cancel := context.WithTimeout(ctx, s.Runtime.Timing().Request+s.Runtime.Allow(2*time.Second))
	defer cancel()
	hosts := s.Cluster.Hosts()
	known := s.updateSurvey(ctx, s.survey, hosts)
	o := s.System.Local.Owned()
	if o == nil {
		return nil
	}
	if s.keeper == nil || s.keeper.owner != o {
		s.keeper, err = s.load(ctx, o)
		if err != nil {
			return err
		}
	}
	now := s.Runtime.Clock.Now()
	if !o.Good() { // The machine may have been suspended before that reading.
		return errNotOwner
	}
	s.advance(s.keeper, hosts, known, now)
	s.latest.Store(&progress{o, s.keeper.Timers, known})
	return errors.Join(s.save(ctx, s.keeper), s.raiseIfDue(ctx, s.keeper, hosts, known))
}

// raiseIfDue raises the system shard to the newest format whose wait is over.
func (s *Service) raiseIfDue(ctx context.Context, k *timekeeper, hosts []string, known reports) error {
	var format uint32
	for f, t := range k.Timers {
		if t.Elapsed >= s.wait() && len(s.obstacles(f, hosts, known)) == 0 {
			format = max(format, f)
		}
	}
	if format == 0 {
		return nil
	}
	hosts, fresh, err := s.pollHosts(ctx, k.owner)
	if err != nil {
		return err
	}
	// Gossip may not have told of a restart yet.
	_, rolledBack := k.Timers[format].restarted(format, hosts, fresh, s.Runtime.Clock.Now())
	if len(rolledBack) > 0 || len(s.obstacles(format, hosts, fresh)) > 0 {
		return nil
	}
	return k.owner.RaiseFormat(ctx, format)
}

// pollHosts asks all nodes that a raise concerns. The system shard's group may still have members that
// its layout has dropped.
func (s *Service) pollHosts(ctx context.Context, o *shard.Ownership) (hosts []string, fresh reports, err error) {
	m := o.Replica().Members.Load()
	if m == nil {
		return nil, nil, errNotOwner
	}
	members := slices.AppendSeq(slices.Collect(maps.Values(m.Voters)), maps.Values(m.Learners))
	hosts = s.Cluster.Hosts(members...)
	return hosts, s.poll(ctx, hosts), nil
}
