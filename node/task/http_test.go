package task_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// replaceServer gives node i a new server, whose handler wraps that of the set.
func (f *fleet) replaceServer(i int, wrap func(http.Handler) http.Handler) {
	in := f.at(i)
	synctest.Wait()
	must(f.t, in.server.Close())
	in.handler = wrap(in.handler)
	in.server = &http.Server{Handler: in.handler}
	f.Node(i).ConfigureServer(in.server)
	go in.server.Serve(f.Node(i).ForwardListener()) // Stops with the server.
}

func (f *fleet) statusOf(i int, target string) int {
	w := httptest.NewRecorder()
	f.at(i).handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, nil))
	return w.Code
}

// Middleware runs once, before a task starts on demand or a 404 is sent. The key's move waits for it.
func TestForward_Middleware(t *testing.T) {
	for onDemand, wantAllowed := range map[bool]int{false: http.StatusNotFound, true: http.StatusOK} {
		t.Run(fmt.Sprint("OnDemand=", onDemand), func(t *testing.T) {
			withFleet(t, "", func(t *testing.T, f *fleet) {
				f.opts.OnDemand = onDemand
				f.startAll()
				var runs atomic.Int64
				for i := range 3 {
					f.replaceServer(i, node.AfterForward(func(next http.Handler) http.Handler {
						return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
							runs.Add(1)
							time.Sleep(2 * time.Second)
							if r.URL.RawQuery == "allowed" {
								next.ServeHTTP(w, r)
							} else {
								w.WriteHeader(http.StatusUnauthorized)
							}
						})
					}))
				}
				holder := f.AwaitOwner(f.Node(0).Shard("a").ID())
				relay := (holder + 1) % 3
				if got := f.statusOf(relay, "/a"); got != http.StatusUnauthorized || f.starts("a") != 0 {
					t.Errorf("got %d and %d starts, want 401 and none", got, f.starts("a"))
				}
				answer := make(chan int, 1)
				go func() { answer <- f.statusOf(relay, "/a?allowed") }() // Stops with the response.
				time.Sleep(time.Second / 2)
				f.stop(holder)
				if got := <-answer; got != wantAllowed || runs.Load() != 2 {
					t.Errorf("during a move: got %d after %d runs, want %d after 2", got, runs.Load(), wantAllowed)
				}
			})
		})
	}
}

// The 404 of a node that lacks the route does not reach the client, who would take the key for absent.
func TestForward_PeerLacksRoute(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		f.startAll()
		f.put("a", "v")
		holder := f.awaitRun("a").node
		once := node.AfterForward(func(http.Handler) http.Handler {
			return http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("middleware ran on a node that does not answer") })
		})
		f.replaceServer(holder, func(http.Handler) http.Handler { return once(http.NewServeMux()) })
		if got := f.statusOf((holder+1)%3, "/a"); got != http.StatusServiceUnavailable {
			t.Errorf("got %d, want 503", got)
		}
	})
}

// Neither a stalled upload nor a hijacked connection makes a hand-over fail, on the holder or a relay.
func TestForward_StalledClients(t *testing.T) {
	inBothPlacements(t, func(t *testing.T, f *fleet) {
		var blocked atomic.Int64
		f.work = func(_ context.Context, k *task.Task[string]) error {
			k.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				blocked.Add(1)
				defer blocked.Add(-1)
				from := r.Body
				if r.Method == http.MethodGet {
					from, _, _ = http.NewResponseController(w).Hijack()
				}
				io.Copy(io.Discard, from)
			}))
			return nil
		}
		f.startAll()
		f.put("a", "v")
		var web nodetest.Web
		for i := range 3 {
			go f.at(i).server.Serve(web.Listen(fmt.Sprint(i))) // Stops with the server.
			synctest.Wait()
			for _, request := range []string{"GET /a HTTP/1.1\r\nHost: a\r\n\r\n", "POST /a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n"} {
				conn, err := web.DialContext(t.Context(), "", fmt.Sprint(i))
				must(t, err)
				defer conn.Close()
				io.WriteString(conn, request)
				go io.Copy(io.Discard, conn) // Stops with the connection.
			}
		}
		time.Sleep(time.Second)
		before := blocked.Load()
		f.stop(f.runs["a"][0].node)
		if after := blocked.Load(); before != 6 || after != 0 {
			t.Errorf("got %d blocked handlers before the stop and %d after it, want 6 and 0", before, after)
		}
	})
}
