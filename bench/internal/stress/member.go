package stress

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/node"
)

// historyBytes replaces the default, which depends on the size of the volume.
const historyBytes = 64 << 20

// args are the arguments of all tasks. Each task says which ones it uses.
type args struct {
	Shard                 int
	Shards                []int
	Prefix                string
	Count, Callers, Bytes int
	Stride, Revision, Pid int
	For, Every            time.Duration
}

// result is the result of all tasks.
type result struct {
	Count, Other int // items done, and a number that the task explains
	Took, Worst  time.Duration
	Harm         harm
}

func (r result) rate() float64 { return float64(r.Count) / r.Took.Seconds() }

// harm is what a load has cost others.
type harm struct {
	Worst        time.Duration // of the bystander's writes
	Failed       int           // writes of the bystander
	Lapsed, Lost uint64        // ownership leases, and sessions
	Memory       int64         // peak of one process
}

func (h *harm) add(o harm) {
	*h = harm{max(h.Worst, o.Worst), h.Failed + o.Failed, h.Lapsed + o.Lapsed, h.Lost + o.Lost, max(h.Memory, o.Memory)}
}

// A member is the node in a worker process, with the state that its tasks share.
type member struct {
	harness.Unsupported
	*node.Node
	dir  string
	gate *gate // nil if peers connect directly

	stopSampling func()
	peakMemory   atomic.Int64

	// Tasks that use the same field below never run concurrently.
	reported      node.Stats // as of the last report of harm
	stopBystander func() harm
	stopWatches   func(events int) result
	sessions      []*node.Session
	held          *node.Lock
}

func system(gated bool) harness.System {
	return harness.System{
		Name: fmt.Sprint("stress-gated-", gated),
		Open: func(ctx context.Context, m harness.Member) (harness.Server, error) { return open(ctx, m, gated) },
	}
}

func open(ctx context.Context, at harness.Member, gated bool) (_ harness.Server, err error) {
	c := node.Config{
		Name: fmt.Sprint("stress-", at.Index), Dir: at.Dir, Bind: at.Addr(at.Index, 0), NoReplicas: at.Index >= replicas,
		HistoryBytes: historyBytes,
		Logger:       hclog.New(&hclog.LoggerOptions{Level: hclog.Warn}),
	}
	for i := range replicas {
		if i != at.Index {
			c.Join = append(c.Join, at.Addr(i, 0))
		}
	}
	m := &member{dir: at.Dir}
	if !c.NoReplicas {
		c.Bootstrap, c.Shards = replicas, at.Shards
	}
	if gated && !c.NoReplicas {
		c.Advertise, c.Bind = c.Bind, at.Addr(at.Index, 1)
		m.gate, err = openGate(c.Advertise, c.Bind)
		if err != nil {
			return nil, err
		}
	}
	m.stopSampling = background(func(ctx context.Context) {
		for ok := true; ok; ok = sleep(ctx, 50*time.Millisecond) {
			m.sampleMemory()
		}
	})
	m.Node, err = node.Open(ctx, c)
	if err != nil {
		m.release()
		return nil, err
	}
	return m, nil
}

func (m *member) sampleMemory() {
	if now, err := harness.Memory(); err == nil && now > m.peakMemory.Load() {
		m.peakMemory.Store(now)
	}
}

func (m *member) release() {
	m.stopSampling()
	if m.gate != nil {
		m.gate.close()
	}
}

func (m *member) Leads(shard int) bool {
	_, owned := m.ShardAt(shard).Owned()
	return owned
}

func (m *member) Shutdown(ctx context.Context) error {
	defer m.release()
	return m.Node.Shutdown(ctx)
}

func (m *member) Close() error {
	defer m.release()
	return m.Node.Close()
}

// Task implements harness.Tasker.
func (m *member) Task(ctx context.Context, name string, encoded json.RawMessage) (any, error) {
	var a args
	if err := json.Unmarshal(encoded, &a); err != nil {
		return nil, err
	}
	task := map[string]func(context.Context, *node.Shard, args) (result, error){
		"bystand": m.bystand, "harm": m.harm, "block": m.block, "disk": m.disk,
		"put": m.put, "burst": burst, "fill": fill, "list": listAt, "transact": transact, "grow-log": growLog,
		"delete-prefix": deleteAll, "expire": expire, "watch": m.watch, "unwatch": m.unwatch,
		"open-sessions": m.openSessions, "close-sessions": m.closeSessions, "end-session": endSession,
		"end-locks": endLocks, "lock": m.lock, "unlock": m.unlock, "queue": queue, "jobs": runJobs,
	}[name]
	if task == nil {
		return nil, errors.ErrUnsupported
	}
	return task(ctx, m.ShardAt(a.Shard), a)
}

// bystand takes a lock and writes to the shard until the next report of harm.
func (m *member) bystand(ctx context.Context, s *node.Shard, a args) (result, error) {
	if _, err := s.Lock(ctx, a.Prefix, nil); err != nil {
		return result{}, err
	}
	m.stopBystander = probe(s)
	return result{}, nil
}

// probe writes to the shard every 10 ms until stop is called.
func probe(s *node.Shard) (stop func() harm) {
	var h harm
	end := background(func(ctx context.Context) {
		for ok := true; ok; ok = sleep(ctx, 10*time.Millisecond) {
			began := time.Now()
			if _, err := s.Put(context.WithoutCancel(ctx), "probe", nil, nil); err != nil {
				h.Failed++
			}
			h.Worst = max(h.Worst, time.Since(began))
		}
	})
	return func() harm {
		end()
		return h
	}
}

// harm reports the harm since the last report.
func (m *member) harm(context.Context, *node.Shard, args) (result, error) {
	var h harm
	if m.stopBystander != nil {
		h, m.stopBystander = m.stopBystander(), nil
	}
	m.sampleMemory()
	now := m.Stats()
	h.Lapsed, h.Lost = now.OwnershipsLapsed-m.reported.OwnershipsLapsed, now.SessionsLost-m.reported.SessionsLost
	h.Memory, m.reported = m.peakMemory.Swap(0), now
	return result{Harm: h}, nil
}

// block drops all traffic from the process Pid. Zero ends that.
func (m *member) block(_ context.Context, _ *node.Shard, a args) (result, error) {
	return result{}, m.gate.block(a.Pid)
}

// background runs f until stop is called, which waits for f.
func background(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { f(ctx) }) // stops when ctx ends, or with the process
	return func() {
		cancel()
		wg.Wait()
	}
}
