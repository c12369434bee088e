//go:build integration

package compat_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// The previous release and the working tree share a text secret with any line endings, whether a program
// uses ReadSecret or passes the file's bytes.
func TestMixed_TextSecret(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	release, tree := rig.BuildRelease(t), rig.BuildTree(t)
	line := string(node.GenerateSecret())
	for name, text := range map[string]string{"LF": line + "\n", "CRLF": line + "\r\n", "TwoLines": line + "\r\n" + line + "\r\n"} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "secret")
			must(t, os.WriteFile(file, []byte(text), 0o600))
			fromFile, fromBytes := rig.Config{"Shards": 1, "SecretFile": file}, rig.Config{"Shards": 1, "Secret": []byte(text)}
			c := rig.Stopped(t, 4) // The bootstrap needs all four nodes.
			c.Start(0, release, fromFile)
			c.Start(1, tree, fromFile)
			c.Start(2, release, fromBytes)
			c.Start(3, tree, fromBytes)
			c.AwaitReady()
			for i := range c.Len() {
				if sum := c.Must(i, protocol.Request{Op: "add", Key: "counter"}).Number; sum != uint64(i+1) {
					t.Errorf("node %d: got the sum %d, want %d", i, sum, i+1)
				}
			}
		})
	}
}
