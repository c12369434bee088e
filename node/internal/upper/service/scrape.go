package service

import (
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"golang.org/x/sync/singleflight"
)

const (
	// collectTimeout leaves time for the node's metrics within Prometheus's default limit of 10 s.
	collectTimeout = 7 * time.Second
	// scrapeWarningInterval keeps a lasting fault from logging at every scrape.
	scrapeWarningInterval = time.Hour
)

// metricsHandler serves the node's metrics beside the program's, or beside those of the process if
// program is nil. Metrics that are invalid, repeated or late are left out, because the alerts on the
// node must keep working.
func metricsHandler(own prometheus.Collector, program prometheus.Gatherer, log hclog.Logger) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(own)
	gatherers := prometheus.Gatherers{registry}
	if program != nil {
		gatherers = append(gatherers, &boundedGatherer{inner: program})
	} else {
		registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	return promhttp.HandlerFor(gatherers, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, ErrorLog: &scrapeLog{log: log}})
}

// A boundedGatherer gives up after collectTimeout. Later scrapes join the call that still runs, so a
// collector that hangs occupies only one goroutine.
type boundedGatherer struct {
	inner prometheus.Gatherer
	calls singleflight.Group
}

func (g *boundedGatherer) Gather() ([]*dto.MetricFamily, error) {
	select {
	case r := <-g.calls.DoChan("", func() (any, error) { return g.inner.Gather() }):
		return r.Val.([]*dto.MetricFamily), r.Err
	case <-time.After(collectTimeout):
		return nil, fmt.Errorf("a collector of the program has not answered within %v", collectTimeout)
	}
}

// A scrapeLog receives the errors of promhttp.
type scrapeLog struct {
	log hclog.Logger

	mu     sync.Mutex // guards logged
	logged time.Time
}

func (l *scrapeLog) Println(v ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.logged) >= scrapeWarningInterval {
		l.logged = time.Now()
		l.log.Warn("some metrics are left out of the scrape", "err", fmt.Sprintf("%.500s", fmt.Sprint(v...)))
	}
}
