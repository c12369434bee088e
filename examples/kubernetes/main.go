// Kubernetes is the service that the manifests in this folder deploy. It runs each tenant in one pod,
// and counts the tenant's usage:
//
//	curl -X PUT -d '{"plan": "free"}' http://app/tenants/acme
//	curl -X POST http://app/tenants/acme/usage
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/task"
)

type tenant struct {
	Plan string `json:"plan"`
}

type service struct {
	node    *node.Node
	tenants *task.Set[tenant]
}

func main() {
	app.Main(func(ctx context.Context, a *app.App) error {
		tenants, err := task.Open[tenant](ctx, a.Node, "tenants", nil)
		if err != nil {
			return err
		}
		s := service{a.Node, tenants}
		a.Mux.HandleFunc("PUT /tenants/{key}", s.put)
		a.Mux.Handle("POST /tenants/{key}/usage", tenants.Forward(func(r *http.Request) string { return r.PathValue("key") }))
		a.Go(func(ctx context.Context) error { return tenants.Run(ctx, s.work) })
		return nil
	})
}

// put adds or changes a tenant. It runs in the pod that receives the request.
func (s service) put(w http.ResponseWriter, r *http.Request) {
	var t tenant
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&t); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if err := s.tenants.Put(r.Context(), r.PathValue("key"), t); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// work serves one tenant. It runs in one pod at a time.
func (s service) work(ctx context.Context, t *task.Task[tenant]) error {
	if err := connect(); err != nil {
		return err
	}
	t.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		usage, err := s.node.Shard(t.Key).Guarded(t).Add(r.Context(), "usage/"+t.Key, 1)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, usage) // The client may be gone.
	}))
	<-ctx.Done()
	return nil
}

// connect stands for the login to a tenant's database. It lets you rehearse a broken release.
func connect() error {
	if os.Getenv("DATABASE_PASSWORD") == "wrong" {
		return errors.New("the database has refused the password")
	}
	return nil
}
