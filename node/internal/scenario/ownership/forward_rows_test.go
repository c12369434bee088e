//go:build integration

package ownership_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"time"
)

// A lazyWriter holds its header back, as gin's writer does.
type lazyWriter struct {
	http.ResponseWriter
	status int
}

func (w *lazyWriter) WriteHeader(status int)      { w.status = status }
func (w *lazyWriter) WriteHeaderNow()             { w.ResponseWriter.WriteHeader(w.status) }
func (w *lazyWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// An opaqueWriter gives no access to the writer that it wraps.
type opaqueWriter struct{ inner http.ResponseWriter }

func (w opaqueWriter) Header() http.Header         { return w.inner.Header() }
func (w opaqueWriter) Write(p []byte) (int, error) { return w.inner.Write(p) }
func (w opaqueWriter) WriteHeader(status int)      { w.inner.WriteHeader(status) }

func middlewareBehaviours() map[string]behaviour {
	var j journal
	missing := func(w http.ResponseWriter, r *http.Request) {
		j.notef("ran %s", r.Header.Get("Accept-Encoding"))
		http.NotFound(w, r)
	}
	compressed := func(v visitor) string {
		response := v.get("Accept-Encoding", "gzip")
		return j.take() + ": " + response
	}
	rewrite := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		r = r.Clone(r.Context())
		r.URL.Path += "/index"
		next.ServeHTTP(w, r)
	}
	path := func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Path) }
	return map[string]behaviour{
		"newContext": {serve: missing, ask: compressed, want: "ran gzip: 404", around: func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			next.ServeHTTP(opaqueWriter{w}, r.Clone(context.Background()))
		}},
		"newHeader": {serve: missing, ask: j.get, want: "ran : 404", around: func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			r = r.WithContext(context.Background())
			r.Header = http.Header{}
			next.ServeHTTP(w, r)
		}},
		"rewrite": {serve: path, around: rewrite, want: "200 /rewrite/a/b/index;"},
		"timedRewrite": {serve: path, want: "200 /timedRewrite/a/b/index;", around: func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			rewrite(w, r, http.TimeoutHandler(next, time.Second, ""))
		}},
		"lazyHeader": {
			around: func(w http.ResponseWriter, r *http.Request, next http.Handler) {
				next.ServeHTTP(&lazyWriter{ResponseWriter: w}, r)
			},
			serve: func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Connection", "Upgrade")
				w.Header().Set("Upgrade", "echo")
				w.WriteHeader(http.StatusSwitchingProtocols)
				if lazy, ok := w.(interface{ WriteHeaderNow() }); ok {
					lazy.WriteHeaderNow()
				}
				conn, _, _ := http.NewResponseController(w).Hijack()
				_ = conn.Close()
			},
			ask: func(v visitor) string {
				return readResponse(v.dial("GET", "Connection: Upgrade\r\nUpgrade: echo\r\n\r\n"))
			},
			want: "101", onlyHTTP1: true,
		},
	}
}

func subrequestBehaviours() map[string]behaviour {
	var j journal
	batch := func(want string, send func(w http.ResponseWriter, sub *http.Request, next http.Handler)) behaviour {
		return behaviour{ask: j.get, want: "1, 2, 3: 200 " + want + ";", around: func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			for _, item := range []string{"1", "2", "3"} {
				sub := r.Clone(r.Context())
				sub.URL.Path = "/item/" + item
				send(w, sub, next)
			}
		}}
	}
	record := func(w http.ResponseWriter, sub *http.Request, next http.Handler) {
		recorder := httptest.NewRecorder()
		next.ServeHTTP(recorder, sub)
		fmt.Fprintf(w, "[%s]", recorder.Body)
	}
	return map[string]behaviour{
		"item": {ask: j.get, want: "a/b: 200", serve: func(w http.ResponseWriter, r *http.Request) {
			item := strings.TrimPrefix(r.URL.Path, "/item/")
			j.notef("%s", item)
			body, _ := io.ReadAll(r.Body)
			fmt.Fprint(w, item, string(body))
		}},
		"batch":         batch("[1][2][3]", record),
		"streamedBatch": batch("123", func(w http.ResponseWriter, sub *http.Request, next http.Handler) { next.ServeHTTP(w, sub) }),
		"detachedBatch": batch("[1x][2x][3x]", func(w http.ResponseWriter, sub *http.Request, next http.Handler) {
			sub.Body = io.NopCloser(strings.NewReader("x"))
			record(w, sub.WithContext(context.Background()), next)
		}),
		"newRequests": batch("[1x][2x][3x]", func(w http.ResponseWriter, sub *http.Request, next http.Handler) {
			sub, _ = http.NewRequestWithContext(sub.Context(), http.MethodPost, sub.URL.Path, io.MultiReader(strings.NewReader("x")))
			record(w, sub, next)
		}),
	}
}

type connKey struct{}

// rememberConn is a ConnContext.
func rememberConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

func contextBehaviours() map[string]behaviour {
	var j journal
	timeout := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Header.Get("Timed") != "" { // Only the first server has the timeout.
			next.ServeHTTP(w, r)
			return
		}
		r.Header.Set("Timed", "yes")
		ctx, cancel := context.WithTimeout(r.Context(), 100*time.Millisecond)
		defer cancel()
		next.ServeHTTP(w, r.WithContext(ctx))
		w.WriteHeader(http.StatusGatewayTimeout)
	}
	cancelSoon := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		ctx, cancel := context.WithCancel(r.Context())
		time.AfterFunc(100*time.Millisecond, cancel)
		next.ServeHTTP(w, r.WithContext(ctx))
	}
	late := func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(2 * time.Second)
		respond(201, fmt.Sprint(r.Context().Err()))(w, r)
	}
	spoil := func(f func(net.Conn) error) behaviour {
		return behaviour{want: "200 <nil>", onlyHTTP1: true, serve: func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				_ = f(r.Context().Value(connKey{}).(net.Conn))
			}
			time.Sleep(100 * time.Millisecond)
			fmt.Fprint(w, r.Context().Err())
		}, ask: func(v visitor) string {
			other := v.dial(http.MethodGet, "\r\n")
			readResponse(v.dial(http.MethodDelete, "\r\n"))
			return readResponse(other) + v.get()
		}}
	}
	return map[string]behaviour{
		"contextDeadline": {around: timeout, ask: j.get, want: "context deadline exceeded: 504", serve: func(_ http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
			j.notef("%v", r.Context().Err())
		}},
		"afterDeadline": {around: timeout, serve: late, want: "201 context deadline exceeded"},
		"afterCancel":   {around: cancelSoon, serve: late, want: "201 context canceled"},
		"downloadAfterCancel": {around: cancelSoon, want: "200 ab", serve: func(w http.ResponseWriter, _ *http.Request) {
			sendNow(w, "a")
			time.Sleep(2 * time.Second)
			sendNow(w, "b")
		}},
		"connDeadline": spoil(func(conn net.Conn) error { return conn.SetDeadline(time.Now()) }),
		"connClosed":   spoil(net.Conn.Close),
	}
}

func closingBehaviours() map[string]behaviour {
	var j journal
	messages := func(end func(rawConn) error) behaviour {
		return behaviour{want: "20 <nil>", onlyHTTP1: true, serve: func(w http.ResponseWriter, r *http.Request) {
			conn, _ := switchProtocols(w, r)
			defer conn.Close()
			count := 0
			for lines := bufio.NewScanner(conn); r.Context().Err() == nil && lines.Scan(); count++ {
				time.Sleep(10 * time.Millisecond)
				fmt.Fprint(conn, "+")
			}
			j.notef("%d %v", count, r.Context().Err())
		}, ask: func(v visitor) string {
			conn, from := v.dialUpgrade("chat")
			fmt.Fprint(conn, strings.Repeat(strings.Repeat("x", 10_000)+"\n", 20))
			_ = end(conn)
			time.Sleep(time.Second)
			answers, _ := io.ReadAll(from)
			return j.take() + string(answers)
		}}
	}
	post := func(size int) behaviour {
		return behaviour{want: fmt.Sprint("<nil> ", size, " context canceled"), onlyHTTP1: true, serve: func(_ http.ResponseWriter, r *http.Request) {
			time.Sleep(50 * time.Millisecond)
			before := r.Context().Err()
			n, _ := io.Copy(io.Discard, r.Body)
			time.Sleep(50 * time.Millisecond)
			j.notef("%v %d %v", before, n, r.Context().Err())
		}, ask: func(v visitor) string {
			_ = v.dial(http.MethodPost, fmt.Sprintf("Content-Length: %d\r\n\r\n%s", size, make([]byte, size))).Close()
			time.Sleep(time.Second)
			return j.take()
		}}
	}
	sendAndClose := messages(rawConn.Close)
	return map[string]behaviour{
		"sendAndClose":     sendAndClose,
		"sendAndHalfClose": messages(rawConn.CloseWrite),
		"postAndClose":     post(100),
		"longPostAndClose": post(100_000),
		// On TCP, data that meets a closed socket causes a reset, which can destroy the response.
		"refusedUpload": {want: "open: true, 413", onlyHTTP1: true, serve: func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, http.MaxBytesReader(w, r.Body, 2))
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}, ask: func(v visitor) string {
			conn := v.dial(http.MethodPost, "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n")
			time.Sleep(100 * time.Millisecond)
			_, err := fmt.Fprint(conn, "5\r\nhello\r\n0\r\n\r\n")
			return fmt.Sprintf("open: %v, %s", err == nil, readResponse(conn))
		}},
		"droppedConnection": {want: "<nil>", onlyHTTP1: true, serve: func(w http.ResponseWriter, r *http.Request) {
			conn, _ := switchProtocols(w, r)
			if _, wrapped := conn.(interface{ NetConn() net.Conn }); !wrapped {
				_ = conn.Close() // The garbage collector does this for a real socket.
			}
		}, ask: func(v visitor) string {
			_, from := v.dialUpgrade("websocket")
			collectGarbage()
			_, err := io.ReadAll(from)
			return fmt.Sprint(err)
		}},
		"keptReader": {want: "late", onlyHTTP1: true, serve: func(w http.ResponseWriter, r *http.Request) {
			_, from := switchProtocols(w, r)
			go func() { // Stops when the client closes the connection.
				all, _ := io.ReadAll(from)
				j.notef("%s", all)
			}()
		}, ask: func(v visitor) string {
			conn, _ := v.dialUpgrade("websocket")
			collectGarbage()
			fmt.Fprint(conn, "late")
			_ = conn.Close()
			collectGarbage()
			return j.take()
		}},
	}
}

func collectGarbage() {
	time.Sleep(time.Millisecond)
	runtime.GC()
	time.Sleep(time.Second)
}

func stallBehaviours() map[string]behaviour {
	const size = 300_000 // slightly more than the client's connection buffers
	writeAndClose := func(w http.ResponseWriter, r *http.Request) {
		conn, _ := switchProtocols(w, r)
		_ = conn.SetWriteDeadline(time.Now().Add(4 * time.Second))
		_, _ = conn.Write(make([]byte, size))
		_ = conn.Close()
	}
	readAfter := func(stall time.Duration) func(visitor) string {
		return func(v visitor) string {
			_, from := v.dialUpgrade("download")
			time.Sleep(stall)
			n, _ := io.Copy(io.Discard, from)
			return fmt.Sprint("complete: ", n == size)
		}
	}
	return map[string]behaviour{
		"closeWhilePaused":  {serve: writeAndClose, ask: readAfter(3 * time.Second), want: "complete: true", onlyHTTP1: true},
		"closeWhileStalled": {serve: writeAndClose, ask: readAfter(11 * time.Second), want: "complete: false", onlyHTTP1: true},
		"slowClient": {want: "<nil>", onlyHTTP1: true, serve: func(w http.ResponseWriter, _ *http.Request) {
			part := make([]byte, 8000)
			for range 800 {
				_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(2 * time.Second))
				_, _ = w.Write(part)
			}
		}, ask: func(v visitor) string {
			body := v.open(v.request(http.MethodGet, nil))
			_, _ = io.CopyN(io.Discard, body, 1<<20)
			for range 50 {
				time.Sleep(100 * time.Millisecond)
				_, _ = io.CopyN(io.Discard, body, 2000)
			}
			_, err := io.Copy(io.Discard, body)
			return fmt.Sprint(err)
		}},
	}
}
