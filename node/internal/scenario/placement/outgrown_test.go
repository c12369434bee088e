//go:build integration

package placement_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Every node's Health warns while the state of an ephemeral node is too large for its shutdown time.
// The length of the log does not count.
func TestHealth_OutgrownShutdownTime(t *testing.T) {
	for _, ephemeral := range []bool{true, false} {
		t.Run(fmt.Sprint("Ephemeral=", ephemeral), func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 1, shards: 1, ephemeral: ephemeral}, func(t *testing.T, f *fleet) {
				bridge.ExpectShutdownTime(f.Node(0), 4600*time.Millisecond) // enough for 1.3 MiB
				client := f.Node(harness.AddClient(f.Cluster))
				wantWarning := func(when string, want bool) {
					time.Sleep(10 * time.Second)
					h, err := client.Health(t.Context())
					got := strings.Contains(fmt.Sprint(h.Warnings), "--shutdown-timeout")
					if err != nil || got != want || h.Verdict != node.VerdictHealthy {
						t.Errorf("%s: got %v, %q and %v, want a healthy cluster, with a warning: %t", when, h.Verdict, h.Warnings, err, want)
					}
				}
				var locks []*node.Lock
				for i := range 32 {
					l, err := client.ShardAt(1).Lock(t.Context(), fmt.Sprint(i), &node.LockOptions{Value: make([]byte, 64<<10)})
					if err != nil {
						t.Fatal(err)
					}
					locks = append(locks, l)
				}
				wantWarning("with 2 MiB of locks", ephemeral)
				for _, l := range locks {
					harness.WantErr(t, "unlock", l.Unlock(t.Context()), nil)
				}
				wantWarning("after their release", false)
			})
		})
	}
}
