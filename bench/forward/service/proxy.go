package main

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httputil"
	"strconv"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
)

// serveProxy serves the baseline on a plain server: a fixed hash and a reverse proxy, without encryption.
func serveProxy(ctx context.Context, addrs []string, self int) error {
	var handlers []http.Handler
	for _, addr := range addrs {
		handlers = append(handlers, &httputil.ReverseProxy{
			Rewrite:    func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", addr },
			Transport:  &http.Transport{MaxIdleConnsPerHost: 256, DisableCompression: true},
			BufferPool: &buffers{sync.Pool{New: func() any { return new(buffer) }}},
		})
	}
	handlers[self] = responder{node: strconv.Itoa(self)}
	mux := http.NewServeMux()
	mux.HandleFunc("/proxy/{key}/{kind}", func(w http.ResponseWriter, r *http.Request) {
		handlers[xxhash.Sum64String(key(r))%uint64(len(handlers))].ServeHTTP(w, r)
	})
	server := &http.Server{Addr: addrs[self], Handler: mux, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	err := server.ListenAndServe()
	return cmp.Or(ctx.Err(), err)
}

type buffer [32 << 10]byte

type buffers struct{ pool sync.Pool }

func (b *buffers) Get() []byte  { return b.pool.Get().(*buffer)[:] }
func (b *buffers) Put(p []byte) { b.pool.Put((*buffer)(p)) }
