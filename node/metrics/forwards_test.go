package metrics

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The node that receives a request from the client counts it, unless the request runs there.
func TestCollector_Forwards(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		var handlers []http.Handler
		for _, n := range c.Nodes() {
			slow := func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) }
			handlers = append(handlers, n.Forward(func(*http.Request) string { return "k" }, nil, http.HandlerFunc(slow)))
		}
		ask := func(i int) {
			handlers[i].ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
		}
		holder, relay := collect(t, c.Node(0)), collect(t, c.Node(1))
		ask(1) // The holder does not listen yet.
		server := &http.Server{Handler: handlers[0]}
		c.Node(0).ConfigureServer(server)
		go server.Serve(c.Node(0).ForwardListener()) // Stops with Close.
		for _, i := range []int{0, 1, 1} {
			ask(i)
		}
		time.AfterFunc(time.Second/2, func() { server.Close() })
		ask(1)
		holder().want(t, series{"forwarded_requests_total{answered}": 0})
		relay().want(t, series{
			"forwarded_requests_total{answered}": 2, "forwarded_requests_total{unavailable}": 1, "forwarded_requests_total{unknown}": 1,
			"forward_duration_seconds{answered}": 2,
		})
	})
}
