package discovery_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/nodetest"
)

func serve(t *testing.T, web *nodetest.Web, addr string, h http.HandlerFunc) *http.Server {
	server := &http.Server{Handler: h}
	go server.Serve(web.Listen(addr))
	t.Cleanup(func() { server.Close() })
	return server
}

func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(w, "%s%s %s", r.Host, r.URL, body)
}

// countingBase returns a transport on web, and the number of its dials.
func countingBase(web *nodetest.Web) (*http.Transport, *atomic.Int32) {
	var dials atomic.Int32
	return &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		dials.Add(1)
		return web.DialContext(ctx, network, addr)
	}}, &dials
}

func call(rt http.RoundTripper, method, url string, body io.Reader) (string, error) {
	req, err := http.NewRequest(method, url, body)
	if err != nil {
		return "", err
	}
	resp, err := (&http.Client{Transport: rt, Timeout: time.Minute}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	return string(answer), err
}

// A stream is a request body that cannot be rewound, or read after Close.
type stream struct {
	r      io.Reader
	closes atomic.Int32
}

func newStream() *stream { return &stream{r: strings.NewReader("data")} }

func (s *stream) Read(p []byte) (int, error) {
	if s.closes.Load() > 0 {
		return 0, net.ErrClosed
	}
	return s.r.Read(p)
}

func (s *stream) Close() error {
	s.closes.Add(1)
	return nil
}

func (s *stream) wantClosed(t *testing.T) {
	t.Helper()
	synctest.Wait()
	if got := s.closes.Load(); got != 1 {
		t.Errorf("the request body was closed %d times, want once", got)
	}
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// A request that finds no connection reaches another instance with its whole body, and later
// requests avoid the dead instance.
func TestTransport_RetriesUnsent(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		var web nodetest.Web
		serve(t, &web, "live:80", echo)
		register(t, c.Node(0), orders("live:80"), nil)
		register(t, c.Node(0), orders("dead:80"), nil)
		streamed := newStream()
		for _, body := range []io.Reader{strings.NewReader("data"), streamed} {
			l := watch(t, c.Node(0), nil)
			await(t, l, "dead:80", "live:80")
			for { // Keep the live instance busy, so that the dead one is picked first.
				addr, done := pick(t, l)
				if addr == "live:80" {
					break
				}
				done(true)
			}
			base, dials := countingBase(&web)
			rt := discovery.NewTransport(l, base)
			if got, err := call(rt, "POST", "http://orders/x?y=1", body); got != "orders/x?y=1 data" {
				t.Errorf("%T: got %q, %v", body, got, err)
			}
			for range 10 {
				if _, err := call(rt, "GET", "http://orders/", nil); err != nil {
					t.Error(err)
				}
				synctest.Wait() // The connection becomes idle.
			}
			if got := dials.Load(); got != 2 {
				t.Errorf("%T: got %d dials, want one for each instance", body, got)
			}
		}
		streamed.wantClosed(t)
	})
}

// A request that a server has received is not sent to another one. That holds even if net/http
// repeats it by itself and then reports a failed dial.
func TestTransport_NeverRepeatsSent(t *testing.T) {
	for _, method := range []string{"POST", "GET"} {
		t.Run(method, func(t *testing.T) {
			withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
				var web nodetest.Web
				var crashes atomic.Int32
				for _, addr := range []string{"a:80", "b:80"} {
					serve(t, &web, addr, func(_ http.ResponseWriter, r *http.Request) {
						if r.URL.Path == "/crash" {
							crashes.Add(1)
							r.Context().Value(http.ServerContextKey).(*http.Server).Close()
						}
					})
				}
				base, dials := countingBase(&web)
				rt := discovery.NewTransport(listOf(t, c.Node(0), "a:80", "b:80"), base)
				for dials.Load() < 2 { // Get an idle connection to each instance.
					call(rt, "GET", "http://orders/", nil)
					synctest.Wait()
				}
				if _, err := call(rt, method, "http://orders/crash", nil); err == nil || crashes.Load() != 1 {
					t.Errorf("got %v after %d deliveries, want an error after one", err, crashes.Load())
				}
			})
		})
	}
}

// Failures report their cause, stop after five instances, and close the request's body.
func TestTransport_GivesUp(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		base, dials := countingBase(new(nodetest.Web))
		wantFailure := func(name string, l *discovery.List, rt http.RoundTripper, want error, wantDials int32) {
			t.Helper()
			dials.Store(0)
			body := newStream()
			_, err := call(discovery.NewTransport(l, rt), "POST", "http://orders/", body)
			if !errors.Is(err, want) || dials.Load() != wantDials {
				t.Errorf("%s: got %v after %d dials, want %v after %d", name, err, dials.Load(), want, wantDials)
			}
			body.wantClosed(t)
		}
		n := c.Node(0)
		wantFailure("empty list", watch(t, n, nil), base, discovery.ErrNoInstances, 0)
		wantFailure("two dead", listOf(t, n, "a:80", "b:80"), base, syscall.ECONNREFUSED, 2)
		l := listOf(t, n, "a:80", "b:80", "c:80", "d:80", "e:80", "f:80")
		wantFailure("six dead", l, base, syscall.ECONNREFUSED, 5)

		wantFailure("base reads the stream first", l, roundTripFunc(func(r *http.Request) (*http.Response, error) {
			r.Body.Read(make([]byte, 1))
			return base.RoundTrip(r)
		}), syscall.ECONNREFUSED, 1)
		wantFailure("base without tracing", l, roundTripFunc(func(r *http.Request) (*http.Response, error) {
			return base.RoundTrip(r.WithContext(context.Background()))
		}), syscall.ECONNREFUSED, 1)
	})
}

// A call is in flight until its response is closed, an upgraded connection stays writable, and other
// hosts pass through.
func TestTransport_Responses(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		var web nodetest.Web
		for _, addr := range []string{"a:80", "b:80"} {
			serve(t, &web, addr, func(w http.ResponseWriter, _ *http.Request) {
				conn, _, _ := http.NewResponseController(w).Hijack()
				defer conn.Close()
				io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n")
				io.Copy(io.Discard, conn)
			})
		}
		serve(t, &web, "elsewhere:80", echo)
		l := listOf(t, c.Node(0), "a:80", "b:80")
		rt := discovery.NewTransport(l, &http.Transport{DialContext: web.DialContext})
		if got, err := call(rt, "GET", "http://elsewhere/x", nil); got != "elsewhere/x " {
			t.Errorf("another host: got %q, %v", got, err)
		}

		req, _ := http.NewRequest("GET", "http://orders/", nil)
		resp, err := rt.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		if req.URL.Host != "orders" {
			t.Errorf("the caller's URL was changed to %v", req.URL)
		}
		if w, ok := resp.Body.(io.Writer); !ok {
			t.Error("the upgraded connection is not writable")
		} else if _, err := io.WriteString(w, "hello"); err != nil {
			t.Error(err)
		}
		if got := spread(t, l, 100); got[resp.Request.URL.Host] != 0 {
			t.Errorf("got %v while %s is busy", got, resp.Request.URL.Host)
		}
		resp.Body.Close()
		if got := spread(t, l, 100); len(got) != 2 {
			t.Errorf("got %v after the call, want both instances", got)
		}
	})
}

// An instance's host may have the name of another service. Middleware between nested transports can
// still call that service.
func TestTransport_Nested(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		var web nodetest.Web
		lists := map[string]*discovery.List{}
		for name, addr := range map[string]string{"orders": "users:9090", "users": "ORDERS:80"} {
			serve(t, &web, addr, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) })
			register(t, c.Node(0), discovery.Service{Name: name, Addr: addr}, nil)
			l, err := discovery.Watch(t.Context(), c.Node(0), name, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			await(t, l, addr)
			lists[name] = l
		}
		for outer, inner := range map[string]string{"orders": "users", "users": "orders"} {
			base := discovery.NewTransport(lists[inner], &http.Transport{DialContext: web.DialContext})
			rt := discovery.NewTransport(lists[outer], roundTripFunc(func(r *http.Request) (*http.Response, error) {
				login, _ := http.NewRequestWithContext(r.Context(), "GET", "http://"+inner+"/login", nil)
				resp, err := base.RoundTrip(login)
				if err != nil {
					return nil, err
				}
				resp.Body.Close()
				return base.RoundTrip(r.Clone(r.Context()))
			}))
			for name := range lists {
				if got, err := call(rt, "GET", "http://"+name+"/", nil); got != name {
					t.Errorf("%s around %s: got %q, %v, want an answer from %s", outer, inner, got, err, name)
				}
			}
		}
	})
}

// A loopConn returns what was written to it.
type loopConn struct {
	*io.PipeReader
	w *io.PipeWriter
}

func (c loopConn) Write(p []byte) (int, error) { return c.w.Write(p) }
func (c loopConn) CloseWrite() error           { return c.w.Close() }

// The sending side of an upgraded connection can be closed while the answer is still being read.
func TestTransport_CloseWrite(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		rt := discovery.NewTransport(listOf(t, c.Node(0), "a:80"), roundTripFunc(func(*http.Request) (*http.Response, error) {
			r, w := io.Pipe()
			return &http.Response{StatusCode: http.StatusSwitchingProtocols, Body: loopConn{r, w}}, nil
		}))
		req, _ := http.NewRequest("GET", "http://orders/", nil)
		resp, err := rt.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		conn, ok := resp.Body.(interface {
			io.Writer
			CloseWrite() error
		})
		if !ok {
			t.Fatal("the upgraded connection has no CloseWrite")
		}
		go func() {
			io.WriteString(conn, "hello")
			conn.CloseWrite()
		}()
		if got, err := io.ReadAll(resp.Body); string(got) != "hello" || err != nil {
			t.Errorf("got %q, %v, want hello", got, err)
		}
	})
}
