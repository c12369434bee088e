package pool

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// The questions that workers answer outside the log, each with an encoded assign.Report.
const (
	askRates     = "rates"     // the load of the worker's partitions since the last such question
	askEstimates = "estimates" // the planner's estimates for all partitions
)

const (
	// reportTimeout is how long a round waits for a worker's report.
	reportTimeout = 2 * time.Second
	// maxAsking is how many workers are asked at the same time.
	maxAsking = 64
)

// AddLoad records work that was done for the partition, in any unit that all workers share, such as
// one for each request. The planner uses it if [OwnOptions.Load] is set. AddLoad uses no network. It
// ignores amounts that are negative or not finite.
func (p *Partition) AddLoad(amount float64) {
	if p == nil || !(amount > 0 && amount <= math.MaxFloat64) {
		return
	}
	p.meter.mu.Lock()
	defer p.meter.mu.Unlock()
	p.meter.sum += amount
}

// A meter measures the load of a partition.
type meter struct {
	mu       sync.Mutex // guards the fields below
	sum      float64
	since    time.Time
	rate     float32 // in the last complete window
	measured bool
}

// read returns the load per second. It starts a new window if the current one is long enough.
func (m *meter) read(window time.Duration) (rate float32, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if elapsed := time.Since(m.since); elapsed >= window {
		m.rate = float32(min(m.sum/elapsed.Seconds(), math.MaxFloat32))
		m.sum, m.since, m.measured = 0, time.Now(), true
	}
	return m.rate, m.measured
}

// answer answers the planner, or a node that describes the pool.
func (w *worker) answer(_ context.Context, _ string, question []byte) ([]byte, error) {
	report := assign.Report{Size: w.view.Load().Partitions}
	switch string(question) {
	case askSurplus:
		return json.Marshal(w.surplusElsewhere())
	case askRates:
		window := cmp.Or(w.opts.Load().Load, &LoadOptions{Interval: defaultInterval}).Interval / 2
		for _, value := range w.held.Range {
			part := value.(*Partition)
			if rate, ok := part.meter.read(window); ok && part.id.size == report.Size {
				report.Rates = append(report.Rates, assign.Rate{Partition: part.id.index, Load: rate})
			}
		}
		slices.SortFunc(report.Rates, func(a, b assign.Rate) int { return a.Partition - b.Partition })
	case askEstimates:
		for index, load := range w.loads.estimates(report.Size) {
			report.Rates = append(report.Rates, assign.Rate{Partition: index, Load: float32(min(load, math.MaxFloat32))})
		}
	default:
		return nil, fmt.Errorf("%w: question %.20q", errors.ErrUnsupported, question)
	}
	return report.Encode(), nil
}

// collectLoads asks all workers for their load at each interval, until ctx ends.
func (w *worker) collectLoads(ctx context.Context) {
	for next := time.Now(); syncx.Sleep(ctx, time.Until(next)); {
		changed, o := w.optsChanged.Next(), w.opts.Load()
		if o.Load == nil {
			_ = syncx.Await(ctx, changed)
			continue
		}
		next = time.Now().Add(o.Load.Interval)
		v, turns := w.view.Load(), make(chan struct{}, maxAsking)
		var asking sync.WaitGroup
		for id, r := range v.workers {
			if r.State == WorkerRestarting {
				continue
			}
			turns <- struct{}{}
			asking.Go(func() { // Stops at the timeout.
				defer func() { <-turns }()
				ctx, cancel := context.WithTimeout(ctx, bridge.Allow(w.n, reportTimeout))
				defer cancel()
				if report, err := askReport(ctx, w.n, id, w.keys, askRates); err != nil {
					w.log.Debug("a worker did not report its load", "peer", r.Name, "err", err)
				} else {
					w.loads.add(v.Partitions, report)
				}
			})
		}
		asking.Wait()
		w.loads.endRound()
	}
}

func askReport(ctx context.Context, n *node.Node, worker string, keys keyspace, question string) (assign.Report, error) {
	answer, err := n.Ask(ctx, worker, string(keys), []byte(question))
	if err != nil {
		return assign.Report{}, err
	}
	return assign.DecodeReport(answer)
}

// A loadTable holds the estimates of a worker that leads the planner.
type loadTable struct {
	reported syncx.Notifier // fires after each round

	mu    sync.Mutex // guards the fields below
	loads assign.Estimates
	known bool // a round has ended
}

func (t *loadTable) add(size int, r assign.Report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loads.Add(size, r)
}

func (t *loadTable) endRound() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.known = true
	t.reported.Notify()
}

// estimates returns nil until the first round has ended.
func (t *loadTable) estimates(size int) []float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.known {
		return nil
	}
	return t.loads.Loads(size)
}

func (t *loadTable) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loads, t.known = assign.Estimates{}, false
}
