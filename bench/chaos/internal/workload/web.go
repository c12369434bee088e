package workload

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// requestTimeout is longer than a hand-over, and shorter than some failovers.
const requestTimeout = 2 * callTimeout

// Web is the network of a process's HTTP services.
type Web struct {
	// Listener has an address that no earlier process had, so that stale addresses show.
	Listener net.Listener
	Dial     func(ctx context.Context, network, addr string) (net.Conn, error)

	mux       *http.ServeMux
	transport *http.Transport
}

func (w *Web) addr() string { return w.Listener.Addr().String() }

// serve declares the process's HTTP server, unless another workload has done so.
func (c *Client) serve() {
	w := c.Web
	if w.mux != nil {
		return
	}
	w.mux = http.NewServeMux()
	w.transport = &http.Transport{DialContext: w.Dial}
	c.Go(func(ctx context.Context) {
		server := &http.Server{Handler: w.mux}
		c.N.ConfigureServer(server)
		go func() { _ = server.Serve(c.N.ForwardListener()) }() // Stops when the server is closed.
		context.AfterFunc(ctx, func() { server.Close() })
		_ = server.Serve(w.Listener) // If the server fails, so does the recovery check.
		w.transport.CloseIdleConnections()
	})
}

// handler records each request, and answers with the server's address if work succeeds. It never
// answers 503, which is reserved for requests that were not handled.
func (c *Client) handler(work func(*http.Request) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, _ := strconv.ParseUint(r.URL.Query().Get("id"), 10, 64) // 0 matches no request
		c.Record(history.Event{Kind: history.Handled, Stream: id, Value: c.Web.addr()})
		if body, err := io.ReadAll(r.Body); err != nil || string(body) != r.URL.Path || !work(r) {
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = io.WriteString(w, c.Web.addr()) // fails if the client is gone
	})
}

// post sends one request for a key to a service, and reports whether it succeeded. Package net/http
// does not repeat a POST.
func (c *Client) post(ctx context.Context, via http.RoundTripper, host, service, key string) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	e := c.Begin(history.Event{Kind: history.Request, Name: service})
	path := "/" + service + "/" + key
	status, body, err := roundTrip(ctx, via, fmt.Sprintf("http://%s%s?id=%d", host, path, e.ID), path)
	result := history.Unknown
	switch {
	case err != nil:
		e.Note = err.Error()
	case status == http.StatusOK:
		e.Value, result = body, history.OK
	case status == http.StatusServiceUnavailable:
		e.Note, result = body, history.Failed
	default:
		e.Note = fmt.Sprint(status, " ", body)
	}
	c.Finish(e, result)
	return result == history.OK
}

func roundTrip(ctx context.Context, via http.RoundTripper, url, body string) (status int, answer string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	response, err := via.RoundTrip(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return response.StatusCode, string(text), err
}
