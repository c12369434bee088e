package app_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
)

// serveDev runs a service under --dev until stop is called, and returns its URL.
func serveDev(t *testing.T, setup app.SetupFunc) (url string, stop func()) {
	var output logBuffer
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- output.run(ctx, strings.Fields(dev), setup) }() // Stops with ctx.
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-result; err != nil || strings.Contains(output.String(), "not finished in time") {
			t.Errorf("got %v, want a graceful shutdown:\n%s", err, &output)
		}
	})
	t.Cleanup(stop)
	return output.value(t, "serving requests", "http"), stop
}

// announce returns middleware that writes its name, and whether it runs under an ownership.
func announce(name string) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "%s:%v ", name, node.OwnershipOf(r.Context()).Shard() != nil)
			next.ServeHTTP(w, r)
		})
	}
}

// No route skips the middleware of Use, however the set-up changes the server's handler.
func TestApp_Use(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, wantLocal, wantForward string }{
		{"Unchanged", "a:false b:false x", "a:true b:true x"},
		{"Wrapped", "outer:false a:false b:false x", "outer:false a:true b:true x"},
		{"OwnRouter", "a:false b:false outer:false x", "a:false b:false outer:false x"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var mux *http.ServeMux
			url, _ := serveDev(t, func(_ context.Context, a *app.App) error {
				mux = a.Mux
				if c.name == "OwnRouter" {
					mux = http.NewServeMux()
				}
				if c.name != "Unchanged" {
					a.Server.Handler = announce("outer")(mux)
				}
				key := func(r *http.Request) string { return r.PathValue("key") }
				answer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, key(r)) })
				a.Use(announce("a"))
				mux.Handle("/local/{key}", answer)
				mux.Handle("/forward/{key}", a.Node.Forward(key, nil, answer))
				a.Use(announce("b"))
				return nil
			})
			mux.HandleFunc("/late", func(http.ResponseWriter, *http.Request) {})
			if got := get(url + "/late").body; strings.Count(got, "a:false b:false") != 1 {
				t.Errorf("a route that was added later: got %q, want the middleware once", got)
			}
			for path, want := range map[string]string{"/local/x": c.wantLocal, "/forward/x": c.wantForward, "/readyz": ""} {
				if got := get(url + path).body; got != want {
					t.Errorf("%s: got %q, want %q", path, got, want)
				}
			}
		})
	}
}

// A TLSConfig offers HTTP/2, and an event stream ends cleanly without holding the shutdown up.
func TestRun_EventsOverHTTPS(t *testing.T) {
	t.Parallel()
	model := httptest.NewUnstartedServer(nil) // It has a certificate, and a client that trusts it.
	model.EnableHTTP2 = true
	model.StartTLS()
	defer model.Close()
	url, stop := serveDev(t, func(_ context.Context, a *app.App) error {
		a.Server.TLSConfig = &tls.Config{Certificates: model.TLS.Certificates}
		a.Mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		})
		return nil
	})
	res, err := model.Client().Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	stop()
	if _, err := io.ReadAll(res.Body); err != nil || res.ProtoMajor != 2 {
		t.Errorf("got %s and %v, want HTTP/2 and a clean end", res.Proto, err)
	}
}
