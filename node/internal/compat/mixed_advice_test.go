//go:build integration

package compat_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
)

// Nodes of the previous release and of the working tree check each other before they allow a restart.
// A node of that release whose probe fails is an obstacle.
func TestMixed_RestartAdvice(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	const upgraded, old, broken = 0, 1, 2
	tree, release := rig.BuildTree(t), rig.BuildRelease(t)
	c := rig.New(t, 3, release, nil)
	c.Stop(upgraded)
	c.Start(upgraded, tree, nil)
	c.AwaitReady()
	awaitAdvice := func(text string, wantAllowed bool) {
		for _, i := range []int{upgraded, old} {
			c.Await(fmt.Sprintf("node %d advises %q", i, text), func() bool {
				status, err := getFrom[admin.Status](c, i, "status")
				readiness := func(context.Context) (admin.Readiness, error) { return getFrom[admin.Readiness](c, i, "readiness") }
				advice := status.AdviseOnRestart(t.Context(), readiness, func(context.Context) ([]admin.Move, error) { return nil, err })
				return strings.Contains(advice.Text, text) && advice.Allowed() == wantAllowed
			})
		}
	}
	awaitAdvice("One node may be restarted now", true)
	if r, err := getFrom[admin.Readiness](c, upgraded, "readiness"); !r.AllNodes {
		t.Errorf("got %+v, %v, want the field that the release's commands need", r, err)
	}

	sets := []string{tenants.PerKey}
	runTasks(c, upgraded, sets)
	runTasks(c, old, sets)
	putTasks(t, c, upgraded, sets, "working")
	running := time.Now()
	c.Await("the runs have lasted long enough to count as working", func() bool { return time.Since(running) > 15*time.Second })
	c.Stop(broken)
	c.Start(broken, release, nil)
	c.Must(broken, protocol.Request{Op: "fail-tasks", Key: tenants.PerKey})
	c.Await("the probe waits for the tasks", func() bool {
		probe := c.Must(broken, protocol.Request{Op: "readyz"})
		return probe.Number != http.StatusOK && strings.Contains(probe.Value, "has not worked")
	})
	awaitAdvice("node node-2 is not ready", false)
}

func getFrom[T any](c *rig.Cluster, i int, route string) (answer T, _ error) {
	reply := c.Do(i, protocol.Request{Op: "admin", Key: "GET " + route})
	if err := json.Unmarshal([]byte(reply.Value), &answer); err != nil {
		return answer, fmt.Errorf("%s: %w", reply.Err, err)
	}
	return answer, nil
}
