package nodetest

import (
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	raftvfs "github.com/lni/vfs"
)

// A Disk is one node's in-memory disk. It is safe for concurrent use.
//
// A fault lasts until Heal, even across restarts of the node. Faults do not affect the few files in
// which dragonboat records its snapshots, but a crash does.
//
// Stall and Slow delay the syncs that a node waits for: those of its Raft log and its own files, and
// those of its start and stop. They spare the database's background work and the syncs of snapshots,
// which run under mutexes and would stop virtual time.
type Disk struct {
	open openFiles

	gate sync.RWMutex // shared during a sync, exclusive during a crash, so all files crash at once

	mu    sync.Mutex     // guards the fields below
	state *vfs.MemFS     // the database, with state and Raft log, and the node's own files
	log   *raftvfs.MemFS // dragonboat's files
	keep  bool           // a crash loses nothing
	cur   *faults
	hurt  bool // a node hit a fault that may make it fail
}

func newDisk() *Disk {
	d := &Disk{state: vfs.NewCrashableMem(), log: raftvfs.NewStrictMem()}
	d.cur = &faults{d: d}
	return d
}

// Stall blocks every sync until Resume, like a hung disk.
func (d *Disk) Stall() { d.faults(func(f *faults) { f.stalled = true }) }

// Resume ends Stall.
func (d *Disk) Resume() { d.faults(func(f *faults) { f.stalled = false }) }

// Slow makes every sync take the given time, like an overloaded disk; Slow(0) ends the fault. The
// new time also applies to syncs that are in progress. A node treats a sync that takes longer than
// its Config.StallTimeout as a stall.
func (d *Disk) Slow(delay time.Duration) { d.faults(func(f *faults) { f.delay = delay }) }

// Fail makes every write and sync fail with err; Fail(nil) ends the fault. A node fails after a
// failed write, and its Err method returns the cause.
func (d *Disk) Fail(err error) { d.faults(func(f *faults) { f.err = err }) }

// Full sets whether every write fails with ENOSPC.
func (d *Disk) Full(on bool) {
	d.faults(func(f *faults) {
		f.full = nil
		if on {
			f.full = fmt.Errorf("write: %w", syscall.ENOSPC)
		}
	})
}

// Low sets whether the disk reports that it is nearly full. Writes still succeed.
func (d *Disk) Low(on bool) { d.faults(func(f *faults) { f.low = on }) }

// LoseUnsynced sets whether Kill discards unsynced writes, like a power failure. That is the
// default. If it is off, all writes survive, as when only the process dies.
func (d *Disk) LoseUnsynced(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.keep = !on
}

// Heal ends Stall, Slow, Fail, Full, Low and SetCapacity.
func (d *Disk) Heal() { d.faults(func(f *faults) { f.condition = condition{} }) }

// faults calls change with the current faults, and then wakes the syncs that are waiting.
func (d *Disk) faults(change func(f *faults)) {
	d.mu.Lock()
	f := d.cur
	d.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
	f.wakeLocked()
}

// hangs reports whether the disk is stalled.
func (d *Disk) hangs() (yes bool) {
	d.faults(func(f *faults) { yes = f.stalled })
	return yes
}

// delays reports whether the disk is stalled or slow.
func (d *Disk) delays() (yes bool) {
	d.faults(func(f *faults) { yes = f.stalled || f.delay > 0 })
	return yes
}

// failed reports whether this disk may have made a node fail.
func (d *Disk) failed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hurt
}

// mount returns the file systems for a node's start.
func (d *Disk) mount() (*stateFS, raftvfs.FS) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &stateFS{FS: d.state, f: d.cur}, logFS{d.log, &d.open}
}

// crash simulates a power failure. Later writes of the running node are discarded and no longer wait,
// so that the node can be closed. Its syncs fail, or it would acknowledge those writes.
func (d *Disk) crash() {
	d.gate.Lock()
	defer d.gate.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.keep {
		d.state = d.state.CrashClone(vfs.CrashCloneCfg{})
		d.log.SetIgnoreSyncs(true)
		d.cur.powerLost = true
	}
	d.detachLocked(nil)
}

// timeOut makes all operations of the running node fail, including those that are waiting.
func (d *Disk) timeOut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.detachLocked(errors.New("the disk is stalled or too slow: call Disk.Heal first"))
}

// detachLocked keeps the faults for the node's next start. The operations of the running node no
// longer wait, and return err.
func (d *Disk) detachLocked(err error) {
	old := d.cur
	old.mu.Lock()
	defer old.mu.Unlock()
	d.cur = &faults{d: d, condition: old.condition}
	old.condition = condition{err: err, low: old.low}
	old.wakeLocked()
}

// settle completes a crash once the crashed node is closed.
func (d *Disk) settle() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.keep {
		d.log.ResetToSyncedState()
		d.log.SetIgnoreSyncs(false)
	}
}

// wipe makes the disk a new, empty one.
func (d *Disk) wipe() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state, d.log = vfs.NewCrashableMem(), raftvfs.NewStrictMem()
}

// copyTo makes to a copy of this disk.
func (d *Disk) copyTo(to *Disk) error {
	d.gate.Lock()
	defer d.gate.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	log := raftvfs.NewMem()
	if _, err := raftvfs.Clone(d.log, log, dir, dir); err != nil {
		return fmt.Errorf("copy the Raft library's files: %w", err)
	}
	state := vfs.NewMem()
	if _, err := vfs.Clone(d.state, state, dir, dir); err != nil {
		return fmt.Errorf("copy the state: %w", err)
	}
	to.mu.Lock()
	defer to.mu.Unlock()
	to.state, to.log, to.keep = state, log, true
	return nil
}

// faults are the faults of a disk during one run of a node.
type faults struct {
	d         *Disk
	powerLost bool // the run's unsynced writes are discarded; guarded by d.gate

	mu sync.Mutex // guards the fields below
	condition
	changed chan struct{} // closed when the condition changes; nil if no sync has waited since
}

// A condition is the set of faults that a test has injected. The zero value is a healthy disk.
type condition struct {
	stalled   bool
	delay     time.Duration // of each sync
	err, full error
	low       bool
	capacity  uint64 // in bytes; zero means unlimited
}

func (f *faults) wakeLocked() {
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

// write is called before each write.
func (f *faults) write() error {
	f.mu.Lock()
	err := f.err
	if err == nil {
		err = f.full
	}
	f.mu.Unlock()
	return f.met(err)
}

// sync returns the error of a sync.
func (f *faults) sync() error {
	f.mu.Lock()
	err := f.err
	f.mu.Unlock()
	return f.met(err)
}

// await blocks for as long as one sync takes. The caller must hold no sync.Mutex, because virtual
// time stops while another goroutine waits for that mutex.
func (f *faults) await() {
	for began := time.Now(); ; {
		f.mu.Lock()
		stalled, left := f.stalled, f.delay-time.Since(began)
		if !stalled && left <= 0 {
			f.mu.Unlock()
			return
		}
		if f.changed == nil {
			f.changed = make(chan struct{})
		}
		changed := f.changed
		f.mu.Unlock()
		var done <-chan time.Time
		if !stalled {
			done = time.After(left)
		}
		select {
		case <-changed:
		case <-done:
		}
	}
}

func (f *faults) met(err error) error {
	if err != nil {
		f.d.mu.Lock()
		f.d.hurt = true
		f.d.mu.Unlock()
	}
	return err
}
