package app

import (
	"context"
	"net/http"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/upper/service"
)

// Adopt is Open with the default options, for a node of package nodetest.
func Adopt(ctx context.Context, n *node.Node, ephemeral bool, server *http.Server) *Service {
	b, _ := (&ServiceOptions{}).budget(node.Config{Ephemeral: ephemeral}) // The defaults are valid.
	s := newService(ctx, service.NewInstance(ctx, n, service.Options{ShutdownTimeout: b.total}), b, nil)
	s.server = server
	return s
}

// AllowsTracebackLabels judges the settings of GODEBUG and of the build.
func AllowsTracebackLabels(environment, built string) bool {
	return allowsTracebackLabels(environment, built)
}

// GuardAgainstCrashes is what Open and Run do about the crashes of earlier processes.
func GuardAgainstCrashes(rt *base.Runtime) { guardAgainstCrashes(rt) }
