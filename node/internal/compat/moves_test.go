//go:build integration

package compat_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

const whyRoute = "why?key=" + changedKey

// shardMoves has changes of the owner of changedKey, as a release has reported them.
type shardMoves []admin.HolderChange

// awaitMoves returns the moves that a rolling restart has caused.
func awaitMoves(t *testing.T, c *rig.Cluster) shardMoves {
	return await(t, c, 0, "admin", "GET "+whyRoute, func(h admin.KeyHistory) bool {
		return h.Incomplete == "" && len(h.Changes) > 0
	}).Changes
}

// checkKept checks that the history still has the moves, with their times, nodes and causes.
func (m shardMoves) checkKept(t *testing.T, n *node.Node) {
	operator := func(*http.Request) (admin.Access, error) {
		return admin.Access{Permissions: admin.AllPermissions()}, nil
	}
	response := serve(admin.Handler(n, &admin.Options{Authorize: operator}), http.MethodGet, "/v1/"+whyRoute)
	var history admin.KeyHistory
	must(t, json.Unmarshal(response.Body.Bytes(), &history))
	for _, want := range m {
		matches := func(got admin.HolderChange) bool {
			sameNodes := got.From == want.From && got.To == want.To
			return sameNodes && got.Cause == want.Cause && got.Time.UnixMilli() == want.Time.UnixMilli()
		}
		if !slices.ContainsFunc(history.Changes, matches) {
			t.Errorf("history of moves: got %s, want it to have %+v", response.Body, want)
		}
	}
}
