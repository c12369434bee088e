//go:build integration

package cli

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/nodetest"
)

// verify fails only if it finds damage, and status then shows the check and its finding.
func TestVerify(t *testing.T) {
	execute(t, "", "version") // The runtime's goroutine for signals must start outside the bubble.
	synctest.Test(t, func(t *testing.T) {
		var machines [3]*env.Env
		c := nodetest.New(t, 3, &nodetest.Options{Env: func(i int, e *env.Env) { machines[i] = e }})
		c.AwaitSettled()
		want := operate(t, c.Node(0))
		want("verify", "No damage found.\nScrubbed 3 nodes, and compared the replicas of 2 shards.", ExitOK)
		want("status", "\nVerified: ", ExitOK)
		if err := machines[2].FS.Remove("/data/state/MANIFEST-000001"); err != nil {
			t.Fatal(err)
		}
		want("verify", "Damage found on 1 node.", ExitDegraded)
		want("verify --json", c.Node(2).ID(), ExitDegraded)
		time.Sleep(5 * time.Second)
		want("status", "node node-2: its database is damaged", ExitDegraded)
		c.Shutdown(2)
		want("verify", "node node-2 was not scrubbed and not compared", ExitOK)
	})
}
