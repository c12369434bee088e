//go:build integration

package damage_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A site is a cluster in virtual time whose directories are real, so that open files can be deleted and
// truncated. nodetest does not hash its replicas, because that finds damage that production would not.
type site struct {
	*nodetest.Cluster
	t       *testing.T
	root    string
	log     harness.Log
	written int
	raftFS  raftvfs.FS // for the next start; nil means the disk
}

// runSite runs f on three nodes. configure may be nil.
func runSite(t *testing.T, configure func(*node.Config), f func(*testing.T, *site)) {
	runSiteIn(t, func(*env.Env) {}, configure, f)
}

// runSiteIn is runSite with a change to the environment of each start.
func runSiteIn(t *testing.T, change func(*env.Env), configure func(*node.Config), f func(*testing.T, *site)) {
	s := &site{root: t.TempDir()}
	o := &nodetest.Options{
		Config: func(i int, c *node.Config) {
			c.Dir, c.Logger = s.dir(i), s.log.Logger(hclog.Warn)
			if configure != nil {
				configure(c)
			}
		},
		Env: func(i int, e *env.Env) {
			harness.ShortLogs(i, e)
			e.FS, e.RaftFS = vfs.Default, s.raftFS
			harness.HideHashes(i, e)
			change(e)
		},
	}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		s.Cluster, s.t = c, t
		f(t, s)
	})
}

func (s *site) dir(i int) string { return filepath.Join(s.root, fmt.Sprint(i)) }

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// files returns node i's files that match the pattern, in the order of their names.
func (s *site) files(i int, pattern string) []string {
	s.t.Helper()
	names, err := filepath.Glob(filepath.Join(s.dir(i), pattern))
	if len(names) == 0 {
		s.t.Fatalf("node %d has no file %s: %v", i, pattern, err)
	}
	return names
}

// write adds records through node 0, which wantWrites expects.
func (s *site) write(n int) {
	s.t.Helper()
	for range n {
		harness.MustPut(s.t, s.Node(0).ShardAt(1), fmt.Sprint("k", s.written), fmt.Sprint(s.written))
		s.written++
	}
}

func (s *site) wantWrites(i int) {
	s.t.Helper()
	harness.WantValues(s.t, s.Cluster, i, s.written)
}

// restart also moves the node's writes into a table, and empties its caches.
func (s *site) restart(i int) {
	s.Close(i)
	s.Restart(i)
	s.AwaitReady()
}

// replace follows the runbook for a lost disk.
func (s *site) replace(i int, id string) {
	s.t.Helper()
	if s.Node(i) != nil {
		s.Kill(i)
	}
	time.Sleep(10 * time.Second)
	s.must(os.RemoveAll(s.dir(i)))
	s.Wipe(i)
	s.Restart(i)
	s.must(s.Node(0).Remove(s.t.Context(), id))
}

func (s *site) wantThreeGoodCopies() {
	s.t.Helper()
	s.Await("a healthy cluster", harness.Throttle(func() bool {
		h := health(s.t, s.Node(0))
		return h.Verdict == node.VerdictHealthy && h.FailureTolerance == 1
	}))
	if r := verify(s.t, s.Node(0)); r.NodesScrubbed != 3 || r.ShardsCompared != 2 || len(r.Problems)+len(r.Skipped) > 0 {
		s.t.Errorf("got %+v, want three good copies of both shards", r)
	}
	s.wantWrites(0)
}

func health(t *testing.T, n *node.Node) node.Health {
	t.Helper()
	h, err := n.Health(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func verify(tb testing.TB, n *node.Node) node.VerifyReport {
	tb.Helper()
	r, err := n.Verify(tb.Context(), nil)
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

// A harm damages a file in place, at a fraction of its length without the padding at its end.
type harm string

const (
	flipped harm = "Flipped"
	zeroed  harm = "Zeroed"
	cut     harm = "Cut"
	deleted harm = "Deleted"
)

func (h harm) apply(name string, fraction float64) error {
	b, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	at := int(fraction * float64(len(bytes.TrimRight(b, "\x00"))))
	switch {
	case h == deleted:
		return os.Remove(name)
	case h == cut:
		return os.Truncate(name, int64(at))
	case len(b) == 0:
		b = []byte{0}
	}
	change := []byte{b[at] ^ 0x10}
	if h == zeroed {
		change = make([]byte, min(4096, len(b)-at))
	}
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(change, int64(at))
	return errors.Join(err, f.Close())
}
