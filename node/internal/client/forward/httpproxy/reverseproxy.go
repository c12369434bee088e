package httpproxy

import (
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"sync/atomic"
)

// This file makes httputil.ReverseProxy behave alike in all releases of Go. From Go 1.27 on, the proxy
// closes the client's body and refuses the method CONNECT.

// runProxy passes r through a proxy that serves no other request.
func runProxy(ctx context.Context, proxy *httputil.ReverseProxy, w http.ResponseWriter, r *http.Request) {
	r = r.WithContext(ctx)
	if r.Body != nil {
		r.Body = &attemptBody{source: r.Body}
	}
	if r.Method == http.MethodConnect {
		rewrite := proxy.Rewrite
		proxy.Rewrite = func(p *httputil.ProxyRequest) {
			rewrite(p)
			p.Out.Method = http.MethodPost
		}
		proxy.Transport = connectTransport{proxy.Transport}
	}
	proxy.ServeHTTP(w, r)
}

// An attemptBody leaves the client's body open when it is closed, because the next attempt may need it.
type attemptBody struct {
	source io.Reader
	closed atomic.Bool
}

func (b *attemptBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	return b.source.Read(p)
}

func (b *attemptBody) Close() error {
	b.closed.Store(true)
	return nil
}

// A connectTransport restores the method that runProxy has hidden from the proxy.
type connectTransport struct{ next http.RoundTripper }

func (t connectTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.WithContext(r.Context())
	r.Method = http.MethodConnect
	return t.next.RoundTrip(r)
}
