package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	maxAttempts = 5
	dialTimeout = 2 * time.Second
)

// NewTransport returns a RoundTripper that sends each request for the list's service, such as
// http://orders/path, to an instance chosen by Pick. The Host header keeps the service's name.
// Requests for other hosts go to base unchanged, so transports for several services can be nested.
// The address of a chosen instance is never taken for the name of a service.
//
// If no connection can be made, the request is tried on other instances, five in all. A request
// that got a connection may have been sent, and this transport never repeats it.
//
// A nil base is an http.Transport with a dial timeout of 2 s and no proxy. Any other base must
// report its connections through net/http/httptrace, as http.Transport does, or nothing is
// retried. NewTransport panics if l is nil.
func NewTransport(l *List, base http.RoundTripper) http.RoundTripper {
	if l == nil {
		panic("discovery: NewTransport needs a List")
	}
	if base == nil {
		base = &http.Transport{
			DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
			TLSHandshakeTimeout: dialTimeout,
			ForceAttemptHTTP2:   true,
			MaxIdleConns:        1024,
			MaxIdleConnsPerHost: 64,
			IdleConnTimeout:     30 * time.Second,
		}
	}
	return &transport{list: l, base: base}
}

type transport struct {
	list *List
	base http.RoundTripper
}

// resolved is a context key that marks a request to an instance. The key names the destination,
// because middleware may use the same context for requests of its own.
type resolved struct{ addr string }

func isResolved(req *http.Request) bool { return req.Context().Value(resolved{req.URL.Host}) != nil }

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL == nil || !strings.EqualFold(req.URL.Hostname(), t.list.name) || isResolved(req) {
		return t.base.RoundTrip(req)
	}
	body := &requestBody{req: req}
	defer body.release()

	var tried []string
	var errs []error
	for len(tried) < maxAttempts {
		if err := syncx.Cause(req.Context()); err != nil {
			errs = append(errs, err)
			break
		}
		instance, done, err := t.list.pick(tried)
		if err != nil && len(tried) == 0 {
			return nil, err
		} else if err != nil {
			break
		}
		tried = append(tried, instance.Addr)

		resp, unsent, err := t.send(req, body, instance.Addr)
		if err == nil {
			return track(resp, done), nil
		}
		// A caller that cancels its request says nothing about the instance.
		done(!unsent || errors.Is(req.Context().Err(), context.Canceled))
		if !unsent || req.Context().Err() != nil || !body.reclaim() {
			return nil, err
		}
		errs = append(errs, err)
	}
	return nil, fmt.Errorf("service %q: request not sent: %w", t.list.name, errors.Join(errs...))
}

// send makes one attempt. unsent is true if the base transport asked for a connection and never got
// one. The error alone cannot prove that: net/http may send an idempotent request on an old
// connection, try again by itself, and return only the error of its last dial.
func (t *transport) send(req *http.Request, body *requestBody, addr string) (_ *http.Response, unsent bool, err error) {
	var asked, connected atomic.Bool
	ctx := context.WithValue(req.Context(), resolved{addr}, true)
	out := req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { asked.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	}))
	u := *req.URL
	u.Host = addr
	out.URL, out.Host = &u, cmp.Or(req.Host, req.URL.Host)
	out.Body, err = body.next()
	if err != nil {
		return nil, false, err
	}
	resp, err := t.base.RoundTrip(out)
	return resp, asked.Load() && !connected.Load(), err
}

// CloseIdleConnections passes the call of http.Client on to the base transport.
func (t *transport) CloseIdleConnections() {
	if base, ok := t.base.(interface{ CloseIdleConnections() }); ok {
		base.CloseIdleConnections()
	}
}

// track counts the call as in flight until the response's body is closed.
func track(resp *http.Response, done func(reachable bool)) *http.Response {
	switch body := resp.Body.(type) {
	case nil:
		done(true)
	case writeHalf: // The connection was upgraded, and must stay writable.
		resp.Body = struct {
			io.ReadCloser
			writeHalf
		}{&responseBody{resp.Body, done}, body}
	case io.ReadWriteCloser:
		resp.Body = struct {
			io.ReadCloser
			io.Writer
		}{&responseBody{body, done}, body}
	default:
		resp.Body = &responseBody{body, done}
	}
	return resp
}

// writeHalf is the sending side of a connection that can be closed on its own.
type writeHalf interface {
	io.Writer
	CloseWrite() error
}

type responseBody struct {
	io.ReadCloser
	done func(reachable bool)
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.done(true)
	}
	return n, err
}

func (b *responseBody) Close() error {
	b.done(true)
	return b.ReadCloser.Close()
}
