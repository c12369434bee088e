//go:build integration

package compat_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/bank"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
)

// A node of each release has an invalid Live value, stuck entities and failing tasks. Both releases report all
// those faults. The working tree also gives them codes, and lets only the invalid values block a restart.
func TestMixed_FaultsOfEachNode(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	const upgraded, old = 0, 1
	both := []int{upgraded, old}
	tree, release := rig.BuildTree(t), rig.BuildRelease(t)
	c := rig.New(t, 3, release, nil)
	c.Stop(upgraded)
	c.Start(upgraded, tree, nil)
	c.AwaitReady()

	for _, i := range both {
		c.Must(i, protocol.Request{Op: "live", Key: fmt.Sprint("price-", i)})
		c.Must(i, protocol.Request{Op: "put", Key: fmt.Sprint("price-", i), Value: "no number"})
		c.Must(i, protocol.Request{Op: "open-features"})
		c.Must(i, protocol.Request{Op: "fail-tasks", Key: tenants.PerKey})
	}
	freeze, err := json.Marshal(bank.Change{Freeze: true, Alarm: time.Now()})
	must(t, err)
	for k := range 18 { // Each of the two nodes gets some of the keys.
		c.Must(old, protocol.Request{Op: "put-task", Key: fmt.Sprint(tenants.PerKey, "/", k), Value: "free"})
		c.Must(old, protocol.Request{Op: "change-entity", Key: fmt.Sprint(bank.InPool, "/", k), Value: string(freeze)})
	}

	faults := []struct {
		text      string
		isProblem bool
		wantCodes [2]string // by node
	}{
		{`"price-`, true, [2]string{"live-invalid", "old-problem"}},
		{fmt.Sprintf("of kind %q", bank.InPool), true, [2]string{"entity-failing", "old-entity"}},
		{fmt.Sprintf("set %q", tenants.PerKey), false, [2]string{"work-failing", "old-warning"}},
	}
	for _, fault := range faults {
		for _, faulty := range both {
			name := fmt.Sprint("node-", faulty)
			isLine := func(line string) bool {
				nodes, text, _ := strings.Cut(line, ": ")
				return strings.Contains(nodes, name) && strings.Contains(text, fault.text)
			}
			isListed := func(s admin.Status) bool {
				if fault.isProblem {
					return slices.ContainsFunc(s.Problems, isLine)
				}
				return slices.ContainsFunc(s.Warnings, isLine)
			}
			isFinding := func(f node.Finding) bool {
				return f.Code == fault.wantCodes[faulty] && slices.Contains(f.Nodes, name) && isLine(f.Text)
			}
			await(t, c, old, "admin", "GET status", isListed)
			await(t, c, upgraded, "admin", "GET status", func(s admin.Status) bool {
				return isListed(s) && slices.ContainsFunc(s.Findings, isFinding)
			})
		}
	}

	blocksRestart := func(s admin.Status) bool {
		isReady := func(context.Context) error { return nil }
		noMoves := func(context.Context) ([]admin.Move, error) { return nil, nil }
		return errors.Is(s.CheckRestart(t.Context(), isReady, noMoves), admin.ErrUnhealthy)
	}
	c.Must(upgraded, protocol.Request{Op: "put", Key: fmt.Sprint("price-", upgraded), Value: "10"})
	await(t, c, upgraded, "admin", "GET status", func(s admin.Status) bool {
		return !hasFinding(s, "live-invalid") && blocksRestart(s)
	})
	c.Must(upgraded, protocol.Request{Op: "put", Key: fmt.Sprint("price-", old), Value: "10"})
	await(t, c, upgraded, "admin", "GET status", func(s admin.Status) bool {
		return hasFinding(s, "entity-failing") && hasFinding(s, "old-entity") && !blocksRestart(s)
	})
}

func hasFinding(s admin.Status, code string) bool {
	return slices.ContainsFunc(s.Findings, func(f node.Finding) bool { return f.Code == code })
}
