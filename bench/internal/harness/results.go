package harness

import (
	"maps"
	"time"

	"github.com/oarlock/oarlock/bench/internal/stats"
)

// A Case identifies a measurement, apart from the system that was measured.
type Case struct {
	Workload   string `json:"workload"`
	Placement  string `json:"placement,omitempty"`
	Nodes      int    `json:"nodes"`
	Shards     int    `json:"shards"`
	Clients    int    `json:"clients,omitempty"`
	Bytes      int    `json:"bytes,omitempty"`
	TTLms      int64  `json:"ttl_ms,omitempty"`      // where it matters
	ElectionMs int64  `json:"election_ms,omitempty"` // where it matters

	SyncDelayUs int64 `json:"sync_delay_us,omitempty"` // added to each sync, for rates and times
}

// Where the clients of a load run.
const (
	Owner  = "owner"  // in the process that leads the shard
	Spread = "spread" // evenly, non-leaders first; a lone client or a reader is never at the leader
)

// A Row is one result, as medians over the rounds. Fields that do not apply are 0.
type Row struct {
	System string `json:"system"`
	Case
	Rounds  int     `json:"rounds"`
	OpsPerS float64 `json:"ops_per_s"`
	Low     float64 `json:"ops_per_s_low"` // of the rounds
	High    float64 `json:"ops_per_s_high"`
	P50     float64 `json:"p50_us"` // of all operations of all rounds
	P99     float64 `json:"p99_us"`
	CPU     float64 `json:"cpu_us_per_op"` // of all processes together
	Samples int64   `json:"samples"`       // operations measured
	Value   float64 `json:"value,omitempty"`
	Unit    string  `json:"unit,omitempty"` // of Value, for what is neither a rate nor a time
}

// series is what one system did in one case, round by round.
type series struct {
	rounds map[int]*tally
	values map[int]float64
	unit   string
}

// key is a line of the results.
type key struct {
	system string
	Case
}

// results are all series, in the order of their first measurement. They are not safe for concurrent
// use.
type results struct {
	repeats map[string]int // by system: loads repeated because a shard moved
	round   int            // the current round, from 0
	most    int            // the most rounds that any batch has had
	order   []key
	series  map[key]*series
	notes   []string // what could not be measured, and why
}

func newResults() *results { return &results{repeats: map[string]int{}, series: map[key]*series{}} }

func (r *results) of(system string, c Case) *series {
	k := key{system, c}
	s := r.series[k]
	if s == nil {
		s = &series{rounds: map[int]*tally{}, values: map[int]float64{}}
		r.series[k], r.order = s, append(r.order, k)
	}
	return s
}

// begin begins a round.
func (r *results) begin(round int) { r.round, r.most = round, max(r.most, round+1) }

// merge adds the results of a turn. What the turn measured in its round replaces the same case of
// an earlier batch, except for times, which accumulate.
func (r *results) merge(turn *results) {
	r.begin(turn.round)
	for system, n := range turn.repeats {
		r.repeats[system] += n
	}
	r.notes = append(r.notes, turn.notes...)
	for _, k := range turn.order {
		from, to := turn.series[k], r.of(k.system, k.Case)
		for round, t := range from.rounds {
			if earlier := to.rounds[round]; earlier != nil && t.Took == 0 {
				t.Latency.Merge(earlier.Latency)
			}
			to.rounds[round] = t
		}
		maps.Copy(to.values, from.values)
		to.unit = from.unit
	}
}

// load adds what a load did in this round.
func (r *results) load(system string, c Case, t *tally) { r.of(system, c).rounds[r.round] = t }

// took adds one measured time to this round.
func (r *results) took(system string, c Case, d time.Duration) {
	s := r.of(system, c)
	if s.rounds[r.round] == nil {
		s.rounds[r.round] = &tally{Latency: newHistogram()}
	}
	s.rounds[r.round].Latency.Add(d)
}

// value adds what is neither a rate nor a time.
func (r *results) value(system string, c Case, v float64, unit string) {
	s := r.of(system, c)
	s.values[r.round], s.unit = v, unit
}

// rate returns a round's operations per second, or 0 if it has no rate.
func (t *tally) rate() float64 {
	if t == nil || t.Took <= 0 {
		return 0
	}
	return float64(t.Latency.Count()) / t.Took.Seconds()
}

// goodness returns a round's score. Higher is better.
func (s *series) goodness(round int) float64 {
	if v := s.values[round]; v > 0 {
		return 1 / v
	}
	t := s.rounds[round]
	if rate := t.rate(); rate > 0 {
		return rate
	}
	if t == nil || t.Latency.Count() == 0 {
		return 0
	}
	return 1 / t.Latency.Quantile(0.5).Seconds()
}

// rows returns the results in their output form.
func (r *results) rows() []Row {
	rows := make([]Row, 0, len(r.order))
	for _, k := range r.order {
		rows = append(rows, r.series[k].row(k))
	}
	return rows
}

func (s *series) row(k key) Row {
	row := Row{System: k.system, Case: k.Case, Rounds: max(len(s.rounds), len(s.values)), Unit: s.unit}
	var rates, cpus, values []float64
	all := newHistogram()
	for _, t := range s.rounds {
		all.Merge(t.Latency)
		if n := t.Latency.Count(); t.Took > 0 && n > 0 {
			rates, cpus = append(rates, t.rate()), append(cpus, micros(t.CPU)/float64(n))
		}
	}
	for _, v := range s.values {
		values = append(values, v)
	}
	row.Samples = all.Count()
	row.P50, row.P99 = micros(all.Quantile(0.5)), micros(all.Quantile(0.99))
	row.OpsPerS, row.Low, row.High = stats.Spread(rates)
	row.CPU, _, _ = stats.Spread(cpus)
	row.Value, _, _ = stats.Spread(values)
	return row
}

// ratio compares ours with theirs round by round: how many times better ours is.
func (r *results) ratio(c Case, ours, theirs string) (median, low, high float64) {
	a, b := r.series[key{ours, c}], r.series[key{theirs, c}]
	if a == nil || b == nil {
		return 0, 0, 0
	}
	var ratios []float64
	for round := range r.most {
		if x, y := a.goodness(round), b.goodness(round); x > 0 && y > 0 {
			ratios = append(ratios, x/y)
		}
	}
	return stats.Spread(ratios)
}

func micros(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1000 }
