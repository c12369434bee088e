package httpproxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/timing"
)

// The HTTP address tag is host:port, :port on the node's own host, or a URL. Other values are
// rejected.
func TestHTTPAddress(t *testing.T) {
	for tag, want := range map[string]string{
		"10.0.0.1:80":            "http://10.0.0.1:80",
		":80":                    "http://[::1]:80",
		"https://app-1:443":      "https://app-1:443",
		"https://app-1.internal": "https://app-1.internal",
		"https://app-1/path":     "https://app-1",
		"https://:443":           "https://[::1]:443",
		"":                       "",
		"80":                     "",
		"app-1":                  "",
		"http://":                "",
	} {
		got, err := httpAddress(tag, "[::1]:7400")
		if want == "" && err == nil || want != "" && (err != nil || got.String() != want) {
			t.Errorf("%q: got %v, %v, want %q", tag, got, err, want)
		}
	}
}

// The connection to an owner that accepts it and never answers the TLS handshake is closed.
func TestTransport_SilentOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := &base.Runtime{Config: base.Config{ElectionTimeout: time.Second, RequestTimeout: 10 * time.Second}}
		rt.SetConditions(timing.Conditions{})
		here, there := net.Pipe()
		tr := newTransport(rt, func(context.Context, string, string) (net.Conn, error) { return here, nil })
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "https://owner/", http.NoBody)
		if res, err := tr.RoundTrip(r); err == nil {
			t.Errorf("got %d from a silent owner", res.StatusCode)
			_ = res.Body.Close()
		}
		began := time.Now()
		_, _ = io.Copy(io.Discard, there)
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the connection was closed after %v, want within an attempt", took)
		}
	})
}
