//go:build integration

package pool

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// A simulation runs the planner and the code that stores and reads plans, without a cluster. It
// counts what each node's watch would receive: keys, values and, as watches do, previous values.
type simulation struct {
	tb      testing.TB
	keys    keyspace
	records map[string][]byte
	view    *view
	loads   []float64

	plans, moves, changes, bytes int
	planning, applying           time.Duration
}

func newSimulation(tb testing.TB, partitions int) *simulation {
	v := &view{definition: definition{partitions, partitions}, workers: map[string]registration{}}
	return &simulation{tb: tb, keys: keyspaceOf("simulated"), records: map[string][]byte{}, view: v}
}

// commit applies one revision, as every node does.
func (s *simulation) commit(ops ...node.Op) {
	began := time.Now()
	s.view = s.view.clone()
	for _, op := range ops {
		s.bytes += len(op.Key) + len(op.Value) + len(s.records[op.Key])
		key := op.Key[len(s.keys):]
		if op.Kind == node.OpDelete {
			s.view.delete(key)
		} else if err := s.view.put(key, op.Value); err != nil || s.view.unreadable != nil {
			s.tb.Fatal(err, s.view.unreadable)
		}
		s.records[op.Key] = op.Value
	}
	s.changes, s.applying = s.changes+1, s.applying+time.Since(began)
}

func (s *simulation) workerKey(i int) string {
	return s.keys.key(fmt.Sprintf("%s%036d", workerPrefix, i))
}

func (s *simulation) join(i int) {
	value, _ := json.Marshal(registration{Name: fmt.Sprint("worker-", i), Zone: fmt.Sprint("zone-", i%3), Weight: 1, State: WorkerActive, Session: 1e6})
	s.commit(node.PutOp(s.workerKey(i), value, nil))
}

func (s *simulation) fail(workers ...int) {
	var ops []node.Op
	for _, i := range workers {
		ops = append(ops, node.DeleteOp(s.workerKey(i)))
	}
	s.commit(ops...)
}

// settle plans until the plan stays.
func (s *simulation) settle() {
	for {
		began, before := time.Now(), s.view.table.Resized(s.view.Partitions)
		in := s.view.planInput(nil)
		in.Loads, in.DeadBand, in.Price = s.loads, defaultDeadBand, defaultMoveCost/payback.Seconds()
		txn, changed := s.view.revise(s.keys, in)
		if !changed {
			return
		}
		s.plans, s.planning = s.plans+1, s.planning+time.Since(began)
		s.commit(txn.Then...)
		for p, slot := range s.view.table {
			if slot.Worker != before[p].Worker {
				s.moves++
			}
		}
	}
}

func (s *simulation) busiestOverMean() float64 {
	loads, total, most := map[string]float64{}, 0.0, 0.0
	for p, slot := range s.view.table {
		load := 1.0
		if s.loads != nil {
			load = s.loads[p]
		}
		loads[slot.Worker] += load
		total, most = total+load, max(most, loads[slot.Worker])
	}
	return most * float64(len(s.view.workers)) / total
}

// BenchmarkSimulation simulates events in a pool of 100,000 partitions on 1,000 workers in three
// zones. It runs the real planner and the real code that stores and reads plans, without a network,
// locks, sessions or gossip. Messages and bytes are the changes that each node's watch delivers.
func BenchmarkSimulation(b *testing.B) {
	const partitions, workers = 100_000, 1000
	type event struct {
		name string
		run  func(*simulation)
	}
	for _, e := range []event{
		{"FirstPlan", func(s *simulation) { s.view.table, s.view.steps, s.records = nil, nil, map[string][]byte{} }},
		{"Join", func(s *simulation) { s.join(workers) }},
		{"Failure", func(s *simulation) { s.fail(0) }},
		{"ZoneFailure", func(s *simulation) {
			var zone []int
			for i := 0; i < workers; i += 3 {
				zone = append(zone, i)
			}
			s.fail(zone...)
		}},
		{"Restart100", func(s *simulation) {
			for i := range 100 {
				s.fail(i)
				s.settle()
				s.join(i)
				s.settle()
			}
		}},
		{"SkewedLoad", func(s *simulation) {
			s.loads = make([]float64, partitions)
			for rank, p := range rand.New(rand.NewPCG(1, 1)).Perm(partitions) {
				s.loads[p] = 1e5 / math.Pow(float64(rank+100), 0.75) // The busiest has half of a worker's share.
			}
		}},
	} {
		b.Run(e.name, func(b *testing.B) {
			var s *simulation
			for b.Loop() {
				s = newSimulation(b, partitions)
				for i := range workers {
					s.join(i)
				}
				s.settle()
				*s = simulation{tb: b, keys: s.keys, records: s.records, view: s.view}
				e.run(s)
				s.settle()
			}
			s.report(b)
		})
	}
}

func (s *simulation) report(b *testing.B) {
	own := assign.Report{Size: s.view.Partitions}
	for p := range s.view.table {
		if s.view.table[p].Worker == s.view.table[0].Worker {
			own.Rates = append(own.Rates, assign.Rate{Partition: p})
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(s.planning.Seconds()*1e3/float64(s.plans), "ms/plan")
	b.ReportMetric(float64(s.plans), "plans")
	b.ReportMetric(float64(s.moves), "moves")
	b.ReportMetric(float64(s.changes), "changes/node")
	b.ReportMetric(float64(s.bytes), "B/node")
	b.ReportMetric(s.applying.Seconds()*1e3, "apply-ms/node")
	b.ReportMetric(float64(len(own.Encode())), "B/report")
	b.ReportMetric(s.busiestOverMean(), "busiest/mean")
}

// A node that reads the stored steps afresh gets the same table as one that has followed them.
func TestView_Steps(t *testing.T) {
	s := newSimulation(t, 20_000)
	for i := range 400 {
		s.join(i)
	}
	s.settle()
	s.fail(0)
	for range 3 {
		s.join(0)
		s.settle()
		s.fail(0)
		s.settle()
	}
	fresh := &view{definition: s.view.definition}
	for _, number := range s.view.steps {
		fresh.put(s.keys.step(number)[len(s.keys):], s.records[s.keys.step(number)])
	}
	if len(fresh.steps) < 2 || fresh.unreadable != nil || !slices.Equal(fresh.table, s.view.table) {
		t.Errorf("a fresh view of the steps %v differs: %v", fresh.steps, fresh.unreadable)
	}
}
