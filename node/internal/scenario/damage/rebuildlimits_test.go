//go:build integration

package damage_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// The next rebuild is allowed 24 hours after the last, also if a node has used a claim from an earlier start.
func TestRebuild_OnceInADay(t *testing.T) {
	files := vfs.Default
	runSiteIn(t, func(e *env.Env) { e.FS = files }, defaultWait, func(t *testing.T, s *site) {
		s.breakDatabase(2)
		files = errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.Contains(op.Path, "node.json.former") {
				return syscall.ENOSPC
			}
			return nil
		}))
		s.wantRefusal(2, "cannot store a new identity", true)
		files = vfs.Default
		const key = "verify/rebuild"
		system := harness.Inspect(s.Node(0)).SystemShard().(*node.Shard)
		unused, err := system.Get(t.Context(), key)
		s.must(err)
		s.Restart(2)
		claim, err := system.Get(t.Context(), key)
		if err != nil || claim.Mod == unused.Mod || claim.TTL != 24*time.Hour {
			t.Fatalf("got %+v and %v, want a new claim for 24 hours", claim, err)
		}
		s.wantThreeGoodCopies()

		s.breakDatabase(2)
		s.must(os.RemoveAll(s.files(2, "aside-*")[0]))
		// A whole day would take too long, even in virtual time.
		_, err = system.Put(t.Context(), key, claim.Value, &node.PutOptions{TTL: 20 * time.Second})
		s.must(err)
		s.wantRefusal(2, "one rebuild in 24 hours", true)
		time.Sleep(25 * time.Second)
		s.Restart(2)
		s.files(2, "aside-*")
	})
}

// A node that a recovery has expelled stays out, even if its own record of that is unreadable.
func TestRebuild_Expelled(t *testing.T) {
	runSite(t, defaultWait, func(t *testing.T, s *site) {
		s.breakDatabase(2)
		s.Close(1)
		time.Sleep(30 * time.Second)
		plan, err := s.Node(0).PlanRecovery(t.Context(), nil)
		s.must(err)
		s.must(s.Node(0).Recover(t.Context(), plan.Confirmation, nil))
		s.wantRefusal(2, "was removed", false)
		s.must(cut.apply(s.files(1, "node.json")[0], 0.5))
		s.wantRefusal(1, "was removed", false)
	})
}

// The reason for a refusal may go away while the node runs. A supervisor must then restart the node after a failure.
func TestRebuild_AfterOldRefusal(t *testing.T) {
	runSite(t, noScrubs, func(t *testing.T, s *site) {
		id := s.Node(2).ID()
		s.PinOwner(1, 0)
		s.coldTable()
		s.rot(2, flipped, coldValue(25))
		s.wantBlamed()
		s.Close(2)
		earlier := filepath.Join(s.dir(2), "aside-"+s.Node(0).ID())
		s.must(os.Mkdir(earlier, 0o700))
		s.Restart(2)
		s.wantProblem(0, "it has done so before")
		s.must(os.Remove(earlier))
		time.Sleep(2 * time.Minute)

		s.MayFail(2)
		s.needColdValue(25)
		harness.WantErr(t, "the node", s.Node(2).Err(), base.ErrMayRebuild)
		s.Kill(2)
		s.Restart(2)
		if s.Node(2).ID() == id {
			t.Errorf("got the old ID %s, want a rebuild", id)
		}
	})
}

// A node that fails right after a lasting refusal makes its supervisor give up.
func TestRebuild_FailsAfterRefusal(t *testing.T) {
	runSite(t, nil, func(t *testing.T, s *site) {
		s.Close(2)
		s.must(os.RemoveAll(s.files(2, "raft")[0]))
		s.must(os.Mkdir(filepath.Join(s.dir(2), "aside-"+s.Node(0).ID()), 0o700))
		s.supervise(2)
		time.Sleep(time.Second)
		if err := s.Node(2).Err(); !errors.Is(err, node.ErrDirUnusable) || errors.Is(err, base.ErrMayRebuild) {
			t.Errorf("got %v, want damage that no restart cures", err)
		}
		s.Kill(2)
	})
}

// If a second node is lost before the rebuilt node has its replicas, the old files restore the quorum.
func TestRebuild_Undo(t *testing.T) {
	runSite(t, defaultWait, func(t *testing.T, s *site) {
		id := s.Node(2).ID()
		damages()["FlippedBit"](s)
		s.wantBlamed()
		s.Close(2)
		s.Restart(2)
		s.write(3)
		s.Kill(1)
		s.Close(2)
		former := filepath.Join(t.TempDir(), "former")
		s.must(os.Rename(s.files(2, "aside-*")[0], former))
		s.restoreCopy(2, former)
		s.Restart(2)
		defer s.Kill(2) // nodetest would read the damage.
		s.write(3)
		s.wantWrites(0)
		if got := s.Node(2).ID(); got != id {
			t.Errorf("got the ID %s, want %s", got, id)
		}
	})
}

// failOnce fails one operation on dragonboat's files.
type failOnce struct {
	left  atomic.Int64 // the operations until the failure
	errno syscall.Errno
}

func (f *failOnce) MaybeError(raftvfs.Op) error {
	if f.left.Add(-1) == 0 {
		return &os.PathError{Op: "use", Path: "file", Err: f.errno}
	}
	return nil
}

// No disk error on dragonboat's files counts as damage, although dragonboat hides the causes of some failures.
func TestRebuild_RaftDiskErrors(t *testing.T) {
	runSite(t, nil, func(t *testing.T, s *site) {
		id := s.Node(2).ID()
		s.write(25) // makes snapshots
		s.MayFail(2)
		// If a running node fails to save or apply a snapshot, its files stay open until the process ends; see raft.Host.Close.
		// The node therefore gets no further entries, and has saved its last snapshot before the first error.
		s.Isolate(2)
		time.Sleep(time.Second)
		s.Close(2)
		s.Restart(2)
		time.Sleep(time.Second)
		s.Close(2)
		for step, reached := int64(1), true; reached; step++ {
			fault := &failOnce{errno: []syscall.Errno{syscall.EIO, syscall.ENOSPC}[step%2]}
			fault.left.Store(step)
			s.raftFS = raftvfs.Wrap(raftvfs.Default, fault)
			s.Restart(2)
			time.Sleep(100 * time.Millisecond)
			reached = fault.left.Swap(0) <= 0
			if err := s.Node(2).Err(); errors.Is(err, node.ErrDirUnusable) || s.Node(2).ID() != id {
				t.Fatalf("after an error at step %d: got %v and the ID %s, want no sign of damage", step, err, s.Node(2).ID())
			}
			s.Kill(2)
		}
	})
}
