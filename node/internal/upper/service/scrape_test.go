package service

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
)

// The node's metrics are served while a collector of the program hangs.
func TestMetricsHandler_CollectorHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		program := prometheus.NewRegistry()
		program.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "hangs"}, func() float64 {
			<-t.Context().Done()
			return 0
		}))
		h := metricsHandler(prometheus.NewGauge(prometheus.GaugeOpts{Name: "own"}), program, hclog.NewNullLogger())
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		if !strings.Contains(w.Body.String(), "\nown 0") {
			t.Errorf("got %d %q, want the metric own", w.Code, w.Body)
		}
	})
}
