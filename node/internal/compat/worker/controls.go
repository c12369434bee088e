package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// control executes the operator's actions.
func control(ctx context.Context, n *node.Node, q protocol.Request) (r protocol.Reply, err error) {
	switch q.Op {
	case "plan-recovery":
		return asJSON(n.PlanRecovery(ctx, nil))
	case "recover":
		return r, n.Recover(ctx, q.Value, nil)
	case "admin":
		return askAdmin(ctx, n, q.Key)
	case "base":
		base, err := n.Shard(q.Key).Base(ctx)
		return protocol.Reply{Number: uint64(base)}, err
	}
	set, err := openSet(ctx, n, q.Key)
	if err != nil {
		return r, err
	}
	if q.Op == "pause-task" {
		return r, set.Pause(ctx, q.Key)
	}
	return r, set.Resume(ctx, q.Key)
}

// askAdmin passes a request such as "GET status" to the admin API.
func askAdmin(ctx context.Context, n *node.Node, request string) (protocol.Reply, error) {
	method, route, _ := strings.Cut(request, " ")
	operator := func(*http.Request) (admin.Access, error) {
		return admin.Access{Permissions: admin.AllPermissions()}, nil
	}
	w := httptest.NewRecorder()
	admin.Handler(n, &admin.Options{Authorize: operator}).ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, "/v1/"+route, nil))
	if w.Code != http.StatusOK {
		return protocol.Reply{}, errors.New(w.Body.String())
	}
	return protocol.Reply{Value: w.Body.String()}, nil
}
