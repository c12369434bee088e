//go:build integration

package cluster_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Tokens exceed 2^53 after a restore, so /status also has them as strings.
func TestStatus_LargeNumbers(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		var backup bytes.Buffer
		_, err := c.Node(0).Backup(t.Context(), &backup, nil)
		must(t, err)
		c.Kill(0)
		base := c.Restore(0, bytes.NewReader(backup.Bytes())).Base
		c.Restart(0)
		c.AwaitSettled()

		body := harness.Probe(c.Node(0), "/status").Body
		var status node.Status
		must(t, json.Unmarshal(body.Bytes(), &status))
		shard := status.Shards[1]
		if status.Restored.Base != base || shard.Token <= base {
			t.Fatalf("got base %d and token %d, want %d and a larger token", status.Restored.Base, shard.Token, base)
		}
		for name, value := range map[string]uint64{"base": uint64(base), "token": uint64(shard.Token), "applied": shard.Applied} {
			if want := fmt.Sprintf(`"%s_str": "%d"`, name, value); !strings.Contains(body.String(), want) {
				t.Errorf("/status lacks %s", want)
			}
		}
	})
}
