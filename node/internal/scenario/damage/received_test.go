//go:build integration

package damage_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// spoilingFS damages each received snapshot of shard 1 as soon as it is complete.
type spoilingFS struct {
	raftvfs.FS
	spoil func(name string)
}

func (f spoilingFS) Rename(from, to string) error {
	if strings.HasSuffix(from, ".receiving") && strings.Contains(from, "/snapshot-1-") {
		f.spoil(filepath.Join(from, filepath.Base(to)+".gbsnap"))
	}
	return f.FS.Rename(from, to)
}

// A snapshot that is damaged before its state is restored fails the node, and so does each later start
// that may not rebuild the node.
func TestDamagedSnapshot_NotRestored(t *testing.T) {
	runSite(t, nil, func(t *testing.T, s *site) {
		id := s.Node(2).ID()
		s.Close(2)
		for k := range 12 { // more than one block
			harness.MustPut(t, s.Node(0).ShardAt(1), fmt.Sprint("large", k), strings.Repeat("v", 200<<10))
		}
		s.write(40)
		s.raftFS = spoilingFS{raftvfs.Default, func(name string) { flipped.apply(name, 0.99) }}
		s.MayFail(2)
		s.must(os.Mkdir(filepath.Join(s.dir(2), "aside-"+id), 0o700))
		for _, next := range []harm{zeroed, deleted, ""} {
			s.Restart(2)
			s.Await("the node to fail", func() bool { return s.Node(2).Err() != nil })
			harness.WantErr(t, "the node", s.Node(2).Err(), node.ErrDirUnusable)
			s.Kill(2)
			time.Sleep(time.Second)
			if next != "" {
				s.must(next.apply(slices.Max(s.files(2, snapshotFiles+"*.gbsnap")), 0))
			}
		}
		s.raftFS = nil
		s.replace(2, id)
		s.wantThreeGoodCopies()
	})
}
