//go:build integration

package compat_test

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// With OARLOCK_GOLDEN, three processes of the newest release are killed after they have found that a
// replica of node-2 differs.
func TestWriteGoldenDamagedCluster(t *testing.T) {
	skipUnlessWritingGolden(t)
	binary := rig.BuildRelease(t)
	config := rig.Config{"Shards": goldenShards}
	c := rig.New(t, goldenNodes, binary, config)
	written := writeAndForge(t, c)
	c.Start(2, binary, config)
	c.AwaitReady()
	c.Await("node-2 has stored its finding and the names of its peers", func() bool {
		c.Must(0, protocol.Request{Op: "admin", Key: "POST verify"}) // A check skips a replica that has just started.
		stored := storedState(t, os.DirFS(c.Dir(2)), ".")
		return len(stored.Findings) > 0 && len(stored.PeerNames) == goldenNodes-1
	})
	acked := acknowledged{Records: map[string]write{forgedKey: written}}
	writeGolden(t, "damaged.zip", killAndArchive(t, c, acked))
}

// A node remembers the damage that a release has found, and the names of its peers.
func TestGolden_Findings(t *testing.T) {
	for _, file := range goldenFiles(t, "damaged.zip") {
		t.Run(path.Base(path.Dir(file)), func(t *testing.T) {
			z, acked := readArchive(t, file)
			names := slices.Sorted(maps.Values(storedState(t, z, "node-2").PeerNames))
			if want := []string{"node-0", "node-1"}; !slices.Equal(names, want) {
				t.Errorf("names of the peers: got %v, want %v", names, want)
			}
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(acked.Killed))
				c := startGolden(t, z)
				c.Kill(0) // Without a quorum, only the directory has the finding.
				c.Kill(1)
				c.Await("node-2 is unfit because of damage", func() bool {
					return slices.ContainsFunc(slices.Collect(c.Node(2).Members()), func(m node.Member) bool {
						return m.Name == "node-2" && m.Unfit == node.UnfitDamage
					})
				})
			})
		})
	}
}

// storedState reads the identity file in a node's directory.
func storedState(t *testing.T, files fs.FS, dir string) (stored datadir.State) {
	t.Helper()
	b, err := fs.ReadFile(files, path.Join(dir, datadir.IdentityFile))
	must(t, errors.Join(err, json.Unmarshal(b, &stored)))
	return stored
}
