package limit_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/limit"
)

// Each account may try two passwords at once, and then one an hour, on whichever nodes.
func ExampleLimiter_Allow() {
	ctx := context.Background()
	n, stop := openNode(ctx)
	defer stop()

	logins, err := limit.New(n, "logins", limit.Rate{Count: 1, Per: time.Hour, Burst: 2}, nil)
	if err != nil {
		log.Fatal(err)
	}
	for range 3 {
		r, err := logins.Allow(ctx, "acme", 1)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(r.Allowed, r.Remaining, r.RetryAfter.Round(time.Hour))
	}
	// Output:
	// true 1 0s
	// true 0 0s
	// false 0 1h0m0s
}

// The cluster stays within the quota of a mail provider, even if nodes crash.
func ExampleLimiter_Wait() {
	ctx := context.Background()
	n, stop := openNode(ctx)
	defer stop()

	quota, err := limit.New(n, "providers", limit.Rate{Count: 100, Per: time.Second, Burst: 1}, &limit.Options{Strict: true})
	if err != nil {
		log.Fatal(err)
	}
	for _, mail := range []string{"welcome", "invoice"} {
		if err := quota.Wait(ctx, "mail", 1); err != nil {
			log.Fatal(err)
		}
		fmt.Println("sending", mail)
	}
	// Output:
	// sending welcome
	// sending invoice
}

func ExampleLimiter_Middleware() {
	n, stop := openNode(context.Background())
	defer stop()

	exports, err := limit.New(n, "exports", limit.Rate{Count: 1, Per: time.Hour}, nil)
	if err != nil {
		log.Fatal(err)
	}
	perTenant := exports.Middleware(func(r *http.Request) string { return r.PathValue("tenant") })
	mux := http.NewServeMux()
	mux.Handle("POST /{tenant}/export", perTenant(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "started")
	})))

	for range 2 {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/acme/export", nil))
		fmt.Print(w.Code, " ", w.Body)
	}
	// Output:
	// 200 started
	// 429 Too Many Requests
}

// openNode starts a cluster of one node for an example.
func openNode(ctx context.Context) (n *node.Node, stop func()) {
	dir, err := os.MkdirTemp("", "oarlock")
	if err != nil {
		log.Fatal(err)
	}
	n, err = node.Open(ctx, node.Config{Name: "app-1", Dir: dir, Bind: "127.0.0.1:0", Bootstrap: 1, Shards: 1, Replicas: 1})
	if err == nil {
		err = n.Ready(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
	return n, func() {
		_ = n.Close()
		_ = os.RemoveAll(dir)
	}
}
