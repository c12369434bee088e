package verify

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
)

const (
	firstScrubAfter = time.Minute
	period          = 24 * time.Hour
	// tick is how often a node looks whether a scrub or a check is due.
	tick = time.Hour

	runbook = "take a backup before you stop a node, and see https://github.com/oarlock/oarlock/blob/main/docs/runbooks.md#oarlockdamagefound"
)

// Config has the parts of a node that a Service uses.
type Config struct {
	Runtime *base.Runtime
	Peers   *peer.Client
	Cluster *topology.Cluster
	Disk    *disk.Store
	Routers []*router.Router // by shard
	Records Records
	Ask     func(ctx context.Context, to, topic string, question []byte) ([]byte, error)
	// Changed is notified when the result of Problems may have changed.
	Changed *syncx.Notifier
	// Daily turns the automatic scrubs and checks on.
	Daily bool
}

// A Service is one node's part in the checks. It is safe for concurrent use.
type Service struct {
	Config
	coordinating syncx.Mutex
	scrubbing    syncx.Mutex
	reloading    syncx.Mutex
	bytesRead    atomic.Int64 // by all scrubs and hashes

	mu         sync.Mutex // guards the fields below
	jobs       map[string]*job
	damaged    []string      // describes the damaged files
	scrubbedAt time.Duration // when the last complete scrub ended
	different  []difference  // of this node's replicas
}

// New returns a service that answers and coordinates checks. Only a node with a directory runs it.
func New(c Config) *Service {
	s := &Service{Config: c, jobs: map[string]*job{}, scrubbedAt: -period}
	s.coordinating.Init()
	s.scrubbing.Init()
	s.reloading.Init()
	return s
}

// Recall reads which of this node's replicas differed before its restart. It tries until ctx ends.
func (s *Service) Recall(ctx context.Context) {
	if s.Runtime.ID.Incarnation == 1 {
		return
	}
	for pause := time.Second; syncx.Sleep(ctx, pause); pause = syncx.Backoff(pause, time.Second, time.Minute) {
		if _, err := s.reload(ctx); err == nil || errors.Is(err, errNoReplica) {
			return
		}
	}
}

// Run scrubs this node's files a minute after its start and then daily, until ctx ends. While the node
// owns the system shard, it also coordinates the cluster's daily check.
func (s *Service) Run(ctx context.Context) {
	// The first check waits for a tick, so that no check runs during a rollout. The local limit also
	// holds if the result cannot be stored.
	earliestCheck := s.Runtime.Clock.Now() + tick
	for wait := firstScrubAfter; syncx.Sleep(ctx, wait); wait = tick {
		last, err := s.reload(ctx)
		if !s.Daily {
			continue
		}
		now := s.Runtime.Clock.Now()
		coordinates := err == nil && now >= earliestCheck && s.Routers[0].Local.Owned() != nil
		if coordinates && last.due(s.Runtime.Env.Date()) {
			earliestCheck = now + period - tick/2
			_, _ = s.Check(ctx, func(Progress) {}) // It logs its result, and fails only when ctx ends.
		}
		if !s.scrubDue() {
			continue
		}
		if _, err := s.scrub(ctx); err != nil && ctx.Err() == nil {
			s.Runtime.Log.Warn("cannot scrub the database", "err", err)
		}
	}
}

func (s *Service) scrubDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Runtime.Clock.Now()-s.scrubbedAt >= period
}

// scrub verifies this node's files, and returns a description of the damage, or "".
func (s *Service) scrub(ctx context.Context) (damage string, err error) {
	if err := s.scrubbing.Lock(ctx); err != nil {
		return "", err
	}
	defer s.scrubbing.Unlock()
	files, err := s.Disk.Scrub(ctx, s.pacer(ctx))
	if len(files) == 0 && err != nil { // Earlier damage may still be there.
		return "", err
	}
	s.mu.Lock()
	s.damaged, s.scrubbedAt = files, s.Runtime.Clock.Now()
	s.mu.Unlock()
	s.Changed.Notify()
	if len(files) == 0 {
		return "", nil
	}
	s.Runtime.Log.Error("the database has damaged files: "+runbook, "files", len(files), "err", files[0])
	return describeFiles(files), nil
}

func describeFiles(damage []string) string {
	if len(damage) == 1 {
		return fmt.Sprintf("its database is damaged (%s): %s", damage[0], runbook)
	}
	return fmt.Sprintf("its database has %d damaged files (%s, and others): %s", len(damage), damage[0], runbook)
}

// Damage counts this node's damaged files, and its replicas that differ from the others.
func (s *Service) Damage() (files, replicas int) {
	damaged, different := s.findings()
	return len(damaged), len(different)
}

// Problems describes what Damage counts. It does not block.
func (s *Service) Problems() (all []string) {
	damaged, different := s.findings()
	if len(damaged) > 0 {
		all = append(all, describeFiles(damaged))
	}
	return append(all, describeDifferences(different)...)
}

// findings leaves out the replicas that the node no longer runs.
func (s *Service) findings() (damaged []string, different []difference) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.different {
		if rep := s.Routers[d.Shard].Local.Replica(); rep != nil && rep.ID == d.Replica {
			different = append(different, d)
		}
	}
	if len(s.damaged) == 0 {
		return s.Disk.MetadataDamage(), different
	}
	return s.damaged, different
}
