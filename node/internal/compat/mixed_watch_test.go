//go:build integration

package compat_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// Watches miss and repeat no change, whether a release serves the working tree or the reverse. That also
// holds for a watch that begins far back, and while a replica restarts with the other binary.
func TestMixed_Watches(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	release, tree := rig.BuildRelease(t), rig.BuildTree(t)
	t.Run("ReleaseServes", func(t *testing.T) { watchBeside(t, release, tree) })
	t.Run("TreeServes", func(t *testing.T) { watchBeside(t, tree, release) })
}

func watchBeside(t *testing.T, server, other string) {
	const replicas, client, writer, prefixes = 3, 3, 4, 8
	c, config := rig.Stopped(t, writer+1), rig.Config{"Bootstrap": replicas, "Shards": 1}
	for i := range replicas {
		c.Start(i, server, config)
	}
	for _, i := range []int{client, writer} {
		c.Start(i, other, rig.Config{"NoReplicas": true, "Bootstrap": 0, "Shards": 0})
	}
	c.AwaitReady()
	put := func(key string) uint64 { return c.Must(writer, protocol.Request{Op: "put", Key: key}).Number }
	from := put("first") + 1
	watch := func(i int) {
		for p := range prefixes {
			c.Must(i, protocol.Request{Op: "watch", Key: fmt.Sprint("p", p), Token: from})
		}
	}
	for i := range writer {
		watch(i)
	}

	random, want, total := rand.New(rand.NewPCG(1, 2)), map[string][]node.Revision{}, 0
	write := func(others int) {
		for k := range 40 {
			key := fmt.Sprint("p", random.IntN(1+random.IntN(prefixes)))
			want[key] = append(want[key], node.Revision(put(key)))
			total++
			if k == 20 {
				for range others {
					put("other")
				}
			}
		}
	}
	write(10)
	write(300)
	c.Stop(0)
	write(10)
	c.Start(0, other, config)
	c.AwaitReady()
	watch(0)
	write(10)

	for i := range writer {
		got := await(t, c, i, "watched", "", func(got map[string][]node.Revision) bool {
			events := 0
			for _, revisions := range got {
				events += len(revisions)
			}
			return events >= total
		})
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("revisions of the events on node %d (-want +got):\n%s", i, diff)
		}
	}
}
