package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/jsonfields"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	dirFormat    = 1 // version of the directory layout and of node.json
	identityFile = "node.json"
	lockFile     = "LOCK"
	// copiedFile marks a directory that is one of two copies and must not be started.
	copiedFile = "COPIED"
	// outdatedFile marks a directory that lacks data that the node has acknowledged and must not be
	// started.
	outdatedFile = "OUTDATED"
	addrsFile    = "addresses.json" // last known addresses of the cluster
	// runsFile, followed by an incarnation number, names a file that is locked for as long as any
	// part of that incarnation is running.
	runsFile = "RUNS-"
	stateDir = "state"
	raftDir  = "raft"
)

// identity is the node's persistent identity, the content of node.json in its data directory.
// Addresses are not part of it.
type identity struct {
	Format      uint32 `json:"format"`
	ID          string `json:"id"`
	Incarnation uint64 `json:"incarnation"`
	// BootID is the machine's boot ID at the last start, or "" if there was none.
	BootID string `json:"boot_id"`
	// BootSince is the first of the consecutive incarnations that started during that boot.
	BootSince uint64 `json:"boot_since"`
	// Plan is the bootstrap plan, whether it is only stored or already in effect.
	Plan    json.RawMessage `json:"plan,omitempty"`
	Founded bool            `json:"founded"` // Founded means that Plan is the plan of this node's cluster.
	// Refused lists the plans that this node will never store.
	Refused []string `json:"refused,omitempty"`
	// Started means that the bootstrap plan's replicas have run here, so their data must exist.
	Started bool `json:"started"`
	// Joined lists the shards for which a replica joined here later. Their data must exist too.
	Joined []int `json:"joined,omitempty"`
	// Newest is the newest cluster format version that has been used here.
	Newest uint32 `json:"newest"`
	// New means that this node has not yet seen all of the cluster's replicas in place since the
	// directory was created. The startup probe uses it.
	New bool `json:"new,omitempty"`
}

// home is the node's locked data directory.
type home struct {
	fs   vfs.FS
	dir  string
	lock io.Closer
	// runs is the lock on this incarnation's RUNS- file. It is nil once the lock has been left to
	// callbacks that outlive the node.
	runs  io.Closer
	id    identity
	plan  *wire.Plan // decoded from id.Plan; nil if there is none
	since uint64     // BootSince as of this start

	writes       storage.Steps      // tracks pending writes to the directory's files
	unknown      jsonfields.Unknown // what a newer binary added to node.json; save keeps it
	openedFormat uint32             // id.Newest when the directory was opened
	savedFormat  atomic.Uint32      // id.Newest as it is on disk

}

// dead reports whether an earlier incarnation of this node is known to have ended. That is so if it
// and all later incarnations held the directory's lock during the current boot of this machine. An
// incarnation on another machine may still be running, even though the directory has moved here.
func (n *Node) dead(incarnation uint64) bool {
	return incarnation >= n.home.since && incarnation < n.me.Incarnation
}

// lastCall is how long a closing node waits for callbacks, which usually return as soon as their
// contexts end.
const lastCall = 50 * time.Millisecond

// leaveHome unlocks the data directory. If callbacks are still running, this incarnation's RUNS-
// file stays locked until they return or the process exits. The next start must not consider this
// incarnation dead, or it would end the callbacks' sessions, and a job could begin while its
// previous run is still going.
func (n *Node) leaveHome() error {
	runs := func() bool { return n.leading.running() || n.calledBack() != nil }
	for began := time.Now(); runs() && time.Since(began) < lastCall; {
		time.Sleep(firstPause)
	}
	if runs() {
		lock := n.home.runs
		n.home.runs = nil
		go func() { // The goroutine stops when the callbacks have returned. Nothing waits for it.
			for runs() {
				time.Sleep(lastCall)
			}
			_ = lock.Close() // The next start checks the lock itself.
		}()
	}
	return n.home.close()
}

// openHome creates or opens the data directory, locks it and begins a new incarnation.
func openHome(e *env.Env, dir string, maxFormat uint32) (*home, error) {
	h := &home{fs: e.FS, dir: dir}
	if err := makeDir(h.fs, dir); err != nil {
		return nil, fmt.Errorf("%w: Config.Dir = %q: make it or give another: %w", ErrInvalid, dir, err)
	}
	lock, err := h.fs.Lock(h.path(lockFile))
	if err != nil {
		var pe *fs.PathError
		if errors.As(err, &pe) {
			return nil, fmt.Errorf("%w: Config.Dir = %q: make it writable or give another: %w", ErrInvalid, dir, err)
		}
		return nil, fmt.Errorf("%w: Config.Dir = %q: stop the other process or give each node a directory of its own: %w", ErrDirLocked, dir, err)
	}
	h.lock = lock
	if err := h.begin(e, maxFormat); err != nil {
		return nil, errors.Join(err, h.close())
	}
	return h, nil
}

// makeDir creates dir and any missing parents, and returns once their directory entries are
// durable. Otherwise a crash could lose the whole directory, and with it everything that this node
// has promised.
func makeDir(disk vfs.FS, dir string) error {
	// Sync the parent even if dir exists, because an earlier start may have been interrupted.
	synced := []string{disk.PathDir(dir)}
	for p := disk.PathDir(dir); disk.PathDir(p) != p; p = disk.PathDir(p) {
		if _, err := disk.Stat(p); err == nil {
			break
		}
		synced = append(synced, disk.PathDir(p))
	}
	if err := disk.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, p := range synced {
		d, err := disk.OpenDir(p)
		if err != nil {
			if errors.Is(err, fs.ErrPermission) {
				// The directory does not belong to this process, so this process did not create the
				// entry in it.
				continue
			}
			return fmt.Errorf("open %s: %w", p, err)
		}
		if err := errors.Join(d.Sync(), d.Close()); err != nil {
			return fmt.Errorf("sync %s: %w", p, err)
		}
	}
	return nil
}

func (h *home) begin(e *env.Env, maxFormat uint32) error {
	switch err := h.load(); {
	case errors.Is(err, fs.ErrNotExist):
		if err := h.checkEmpty(); err != nil {
			return err
		}
		h.id = identity{Format: dirFormat, ID: uuid.NewString(), New: true}
	case err != nil:
		return err
	case h.id.Format > dirFormat:
		return fmt.Errorf("%w: Config.Dir = %q has layout %d and this binary knows up to %d: run the newer binary", ErrInvalid, h.dir, h.id.Format, dirFormat)
	case h.id.Newest > maxFormat:
		return fmt.Errorf("%w: Config.Dir = %q was in use at cluster format version %d and this binary speaks up to %d: run the newer binary", ErrInvalid, h.dir, h.id.Newest, maxFormat)
	}
	if _, err := h.fs.Stat(h.path(copiedFile)); err == nil {
		return fmt.Errorf("%w: Config.Dir = %q was found to be one of two copies: delete it to start as a new node, or, if it is the one to keep, see that the "+
			"other is gone and delete the file %s in it", ErrDirLocked, h.dir, copiedFile)
	}
	if _, err := h.fs.Stat(h.path(outdatedFile)); err == nil {
		return fmt.Errorf("%w: Config.Dir = %q lacks what its node has acknowledged: give an empty one to start as a new node", ErrInvalid, h.dir)
	}
	h.openedFormat = h.id.Newest
	h.id.Incarnation++
	others, err := h.lockRuns()
	if err != nil {
		return h.unwritable(err)
	}
	if others || h.id.BootID == "" || h.id.BootID != e.BootID || h.id.BootSince == 0 {
		h.id.BootSince = h.id.Incarnation
	}
	h.since = h.id.BootSince
	h.id.BootID = e.BootID
	if err := h.save(); err != nil {
		return h.unwritable(err)
	}
	return nil
}

func (h *home) unwritable(err error) error {
	return fmt.Errorf("write to Config.Dir = %q: make it writable and see that it has room: %w", h.dir, err)
}

// lockRuns locks this incarnation's RUNS- file, and reports whether part of an earlier incarnation
// is still running. It deletes the files of incarnations that have ended.
func (h *home) lockRuns() (others bool, err error) {
	names, err := h.fs.List(h.dir)
	if err != nil {
		return false, err
	}
	for _, name := range names {
		if !strings.HasPrefix(name, runsFile) {
			continue
		}
		lock, err := h.fs.Lock(h.path(name))
		if err != nil {
			others = true
			continue
		}
		if err := errors.Join(lock.Close(), h.fs.Remove(h.path(name))); err != nil {
			return false, err
		}
	}
	h.runs, err = h.fs.Lock(h.path(runsFile + strconv.FormatUint(h.id.Incarnation, 10)))
	return others, err
}

// checkEmpty rejects a directory that contains a node's data but no node.json. The node's identity
// is lost, and starting its replicas under a new identity would forget their votes.
func (h *home) checkEmpty() error {
	names, err := h.fs.List(h.dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", h.dir, err)
	}
	for _, n := range names {
		if n == stateDir || n == raftDir {
			return fmt.Errorf("%w: Config.Dir = %q has %s but no %s: restore the file, or give an empty directory to start as a new node", ErrInvalid, h.dir, n, identityFile)
		}
	}
	return nil
}

func (h *home) path(elem ...string) string {
	return h.fs.PathJoin(append([]string{h.dir}, elem...)...)
}

func (h *home) load() error {
	f, err := h.fs.Open(h.path(identityFile))
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return fs.ErrNotExist
		}
		return fmt.Errorf("open %s: %w", h.path(identityFile), err)
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		return fmt.Errorf("read %s: %w", h.path(identityFile), err)
	}
	if h.unknown, err = jsonfields.Unmarshal(b, &h.id); err != nil {
		return fmt.Errorf("%w: %s is damaged: restore it, or give an empty directory to start as a new node: %w", ErrInvalid, h.path(identityFile), err)
	}
	if _, err := uuid.Parse(h.id.ID); err != nil {
		return fmt.Errorf("%w: %s has no valid id: restore it, or give an empty directory to start as a new node", ErrInvalid, h.path(identityFile))
	}
	if h.id.Plan != nil {
		h.plan = &wire.Plan{}
		// Ignore fields written by a newer binary. Format and Newest decide whether this binary may
		// run without them.
		later := protojson.UnmarshalOptions{DiscardUnknown: true}
		if err := later.Unmarshal(h.id.Plan, h.plan); err != nil {
			return fmt.Errorf("%w: %s has a damaged plan: restore it: %w", ErrInvalid, h.path(identityFile), err)
		}
	}
	if h.plan != nil || h.id.Founded {
		if err := checkPlan(h.plan); err != nil {
			return fmt.Errorf("%w: %s has a damaged plan: restore it: %w", ErrInvalid, h.path(identityFile), err)
		}
	}
	return nil
}

// save atomically replaces node.json and returns once the file is durable.
func (h *home) save() error {
	h.id.Plan = nil
	if h.plan != nil {
		p, err := protojson.Marshal(h.plan)
		if err != nil {
			return fmt.Errorf("encode plan: %w", err)
		}
		h.id.Plan = p
	}
	b, err := jsonfields.MarshalIndent(&h.id, h.unknown)
	if err != nil {
		return fmt.Errorf("encode identity: %w", err)
	}
	if err := h.replace(identityFile, append(b, '\n')); err != nil {
		return err
	}
	h.savedFormat.Store(h.id.Newest)
	return nil
}

// replace atomically replaces a file in the directory, so that a crash leaves either the old or the
// new content. It returns once the file is durable.
func (h *home) replace(name string, b []byte) error {
	defer h.writes.Begin()()
	tmp := h.path(name + ".tmp")
	if err := writeSynced(h.fs, tmp, b); err != nil {
		return err
	}
	if err := h.fs.Rename(tmp, h.path(name)); err != nil {
		return fmt.Errorf("rename %s: %w", tmp, err)
	}
	if err := storage.SyncDir(h.fs, h.dir); err != nil {
		return fmt.Errorf("sync %s: %w", h.dir, err)
	}
	return nil
}

func writeSynced(fs vfs.FS, name string, b []byte) error {
	f, err := storage.Opened(func() (vfs.File, error) { return fs.Create(name, vfs.WriteCategoryUnspecified) })
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	_, err = f.Write(b)
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

func (h *home) close() error {
	var err error
	if h.runs != nil {
		err = h.runs.Close()
	}
	return errors.Join(err, h.lock.Close())
}
