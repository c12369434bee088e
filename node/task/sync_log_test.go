package task_test

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// Only a round that changes the set is logged, and a round that deletes most keys is a warning.
func TestSet_Sync_LogsChanges(t *testing.T) {
	var log harness.Log
	o := &nodetest.Options{Shards: 2, Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Info) }}
	harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
		set, err := task.New[int](c.Node(0), "tenants", nil)
		must(t, err)
		rounds := make(chan map[string]int, 3)
		rounds <- map[string]int{"a": 1, "b": 1, "c": 1}
		rounds <- map[string]int{"a": 1, "b": 1, "c": 1}
		rounds <- map[string]int{"a": 1, "b": 2, "d": 1, "e": 1}
		close(rounds)
		set.Sync(harness.Within(t, 10*time.Second), time.Second, func(context.Context) (map[string]int, error) { return <-rounds, nil })
		log.Want(t, "before=0 added=3 changed=0 deleted=0")
		log.Want(t, "before=3 added=2 changed=1 deleted=1")
		log.Want(t, "before=4 added=0 changed=0 deleted=4")
		if lines, warnings := log.Count(" added="), log.Count("deleted most keys"); lines != 3 || warnings != 1 {
			t.Errorf("got %d lines with %d warnings, want 3 with 1", lines, warnings)
		}
	})
}
