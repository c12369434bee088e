//go:build integration

package compat_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// A loop that is rolled back in the middle of a round continues that round after the next upgrade.
func TestMixed_LoopSurvivesRollback(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	var keys []string
	for i := range 100 {
		keys = append(keys, fmt.Sprintf("customer-%02d", i))
	}
	tree, c := rig.BuildTree(t), rig.Stopped(t, 1)
	visits := func(key string) string { return c.Do(0, protocol.Request{Op: "get", Key: key}).Value }
	start := func(binary string) {
		c.Start(0, binary, rig.Config{"Bootstrap": 1, "Shards": 1})
		c.AwaitReady()
	}
	loopUntil := func(key string) {
		start(tree)
		c.Must(0, protocol.Request{Op: "loop", Key: "billing", Value: strings.Join(keys, " ")})
		c.Await("a visit of "+key, func() bool { return visits(key) != "" })
	}
	loopUntil(keys[10])
	c.Stop(0)
	start(rig.BuildRelease(t))
	c.Must(0, protocol.Request{Op: "put", Key: "rolled-back", Value: "yes"})
	c.Stop(0)
	loopUntil(keys[99])
	for _, key := range keys {
		if got := visits(key); got != "1" {
			t.Errorf("%s: got %q visits, want 1", key, got)
		}
	}
}

// A loop with failing keys goes from the previous release to this release, back, and forth again, one node at a time and
// while its rounds run. Each key gets exactly the rounds that have listed it, in order.
func TestMixed_LoopDebts(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	tree, release := rig.BuildTree(t), rig.BuildRelease(t)
	config := rig.Config{"Bootstrap": 3, "Shards": 3}
	c := rig.New(t, 3, release, config)
	var spec protocol.ScheduledLoop
	first := time.Now().UTC().Truncate(time.Second).Add(10 * time.Second)
	for i := range 8 {
		spec.Due = append(spec.Due, first.Add(time.Duration(i)*time.Second))
	}
	due := spec.Due
	want := map[string]string{"always": "01234567", "left": "01", "new": "01234567", "new-and-left": "23", "weekly": "036"}
	for i := range 20 {
		want[fmt.Sprint("good-", i)] = "01234567"
	}
	for key := range want {
		spec.Keys = append(spec.Keys, key)
	}
	spec.ListedIn = map[string]protocol.DueTimes{"left": due[:2], "new-and-left": due[2:4], "weekly": {due[0], due[3], due[6]}}

	for i, phase := range []struct {
		binary    string
		failsFrom map[string]time.Time
	}{
		{release, map[string]time.Time{"always": due[0], "left": due[0]}},
		{tree, map[string]time.Time{"always": due[0], "left": due[0], "new": due[2], "new-and-left": due[2]}},
		{release, map[string]time.Time{"always": due[0], "new": due[2]}},
		{tree, nil},
	} {
		spec.FailsFrom = phase.failsFrom
		spec.StopsAt = due[2*i+1]
		value, err := json.Marshal(spec)
		must(t, err)
		for k := range c.Len() {
			if i > 0 {
				c.Stop(k)
				c.Start(k, phase.binary, config)
				c.AwaitReady()
			}
			c.Must(k, protocol.Request{Op: "scheduled-loop", Key: loopName, Value: string(value)})
		}
		for _, round := range due[2*i : 2*i+2] {
			await(t, c, 0, "get", loopName, func(finished time.Time) bool { return !finished.Before(round) })
		}
	}
	for key, rounds := range want {
		var got string
		c.Await("all rounds of "+key, func() bool {
			got = c.Do(0, protocol.Request{Op: "get", Key: loopName + "/" + key}).Value
			return strings.HasSuffix(got, rounds[len(rounds)-1:])
		})
		if got != rounds {
			t.Errorf("%s: got the rounds %s, want %s", key, got, rounds)
		}
	}
}
