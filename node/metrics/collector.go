package metrics

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

const defaultWait = 4 * time.Second

// Options configure a Collector. A nil pointer selects the defaults.
type Options struct {
	// Wait is how long a scrape waits for facts that come from the disk or from other nodes. A
	// slower read continues in the background, and the scrape reports the previous result. Zero or
	// less means 4 s. Keep it below the scrape timeout.
	Wait time.Duration
}

// A Collector is a prometheus.Collector for one node. It is safe for concurrent use. To register the
// collectors of several nodes together, give each a label with prometheus.WrapRegistererWith.
type Collector struct {
	taskSets taskSets
	n        *node.Node
	wait     time.Duration
	events   *events
	sources  []*source

	ctx      context.Context // of the sources' reads
	cancel   context.CancelFunc
	removers []func() // of the observers
}

var _ prometheus.Collector = (*Collector)(nil)

// New returns a collector for n. Calls and ownership changes are counted from now on, so call New
// right after node.Open. The collector does no work of its own between scrapes.
func New(n *node.Node, o *Options) *Collector {
	c := &Collector{n: n, wait: defaultWait, events: newEvents(), sources: sources()}
	if o != nil && o.Wait > 0 {
		c.wait = o.Wait
	}
	c.ctx, c.cancel = context.WithCancel(context.WithValue(base.InBackground(context.Background()), ownCall{}, true))
	c.removers = []func(){n.AddObserver(c.events.observer()), bridge.Of(n).Forwards.Observe(c.events.forwardObserver())}
	return c
}

// Close stops counting and cancels the reads in progress. It does not unregister the collector, and
// may be called more than once. A collector that lives as long as its node need not be closed.
func (c *Collector) Close() {
	for _, remove := range c.removers {
		remove()
	}
	c.cancel()
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, m := range c.events.collectors() {
		m.Describe(ch)
	}
	ch <- c.events.lastRTT.desc()
	ch <- sourceUp().desc()
	for _, f := range statusFamilies() {
		ch <- f.desc()
	}
	for _, s := range c.sources {
		for _, f := range s.families {
			ch <- f.desc()
		}
	}
}

// Collect implements prometheus.Collector. It blocks for at most Options.Wait.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(c.ctx, c.wait)
	defer cancel()
	var reads []<-chan struct{}
	for _, s := range c.sources {
		reads = append(reads, s.refresh(c.ctx, c.n))
	}
	for _, done := range reads {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	for _, s := range c.sources {
		s.collect(ch)
	}
	view := local{Status: c.n.Status(), Stats: c.n.Stats(), badValues: c.n.BadValues(), certificate: c.n.CertificateError()}
	view.damagedFiles, view.differentReplicas = bridge.Damage(c.n)
	view.failures = failedWorkOf(c.n)
	view.sets = bridge.Of(c.n).Work.Summaries()
	view.loops = loops.Locals(c.n)
	view.tasks = c.taskSets.read(c.n)
	for _, f := range statusFamilies() {
		f.collect(ch, view)
	}
	c.events.collect(ch, view.Members)
}

// A family describes a metric whose values are read at each scrape.
type family struct {
	name, help string
	kind       prometheus.ValueType
	labels     []string
}

func gauge(name, help string, labels ...string) family {
	return family{name, help, prometheus.GaugeValue, labels}
}

func counter(name, help string, labels ...string) family {
	return family{name, help, prometheus.CounterValue, labels}
}

func (f family) desc() *prometheus.Desc { return prometheus.NewDesc(f.name, f.help, f.labels, nil) }

// sample returns one series of the family. Label values that come from outside the program must
// have passed through printable.Quote.
func (f family) sample(value float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(f.desc(), f.kind, value, labels...)
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
