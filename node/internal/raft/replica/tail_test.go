package replica

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	sm "github.com/lni/dragonboat/v4/statemachine"

	"github.com/oarlock/oarlock/fsm"
)

const mib = 1 << 20

// modelLog is a log that is compacted as its tail directs.
type modelLog struct {
	tail    *tail
	state   uint64
	entries []int // their sizes
	bytes   int
}

// write appends mibs MiB in entries of the given size. It returns the log's smallest size after a
// compaction and its largest size, in MiB. least is 0 if there was no compaction.
func (l *modelLog) write(mibs, size int) (least, most int) {
	for range mibs * mib / size {
		l.tail.add(size)
		l.entries, l.bytes = append(l.entries, size), l.bytes+size
		most = max(most, l.bytes/mib)
		keep, due := l.tail.cut(func() uint64 { return l.state })
		if !due {
			continue
		}
		for uint64(len(l.entries)) > keep {
			l.entries, l.bytes = l.entries[1:], l.bytes-l.entries[0]
		}
		if least == 0 || l.bytes/mib < least {
			least = l.bytes / mib
		}
	}
	return least, most
}

// For any entry size, the log stays between a lower bound (the size of the state, or 32 MiB) and 16
// MiB above that bound.
//
// See https://github.com/lni/dragonboat/issues/146.
func TestTail_Plateau(t *testing.T) {
	for state, want := range map[uint64]int{0: 32, 20: 32, 160: 160} {
		l := &modelLog{tail: &tail{}, state: state * mib}
		for _, size := range []int{1 << 10, mib, 1 << 10} {
			if least, most := l.write(400, size); least != want || most != want+16 {
				t.Errorf("state of %d MiB, entries of %d bytes: the log had %d to %d MiB, want %d to %d", state, size, least, most, want, want+16)
			}
		}
	}
}

// After a snapshot is sent to a replica, four times as much log is kept, for a long but limited
// time. Repeated snapshots do not increase the amount.
//
// See https://github.com/hashicorp/consul/pull/6186.
func TestTail_Sent(t *testing.T) {
	l := &modelLog{tail: &tail{}, state: 48 * mib}
	l.write(160, mib)
	for range 3 {
		l.tail.sent.Store(true)
		if least, most := l.write(32*48, mib); least != 4*48 || most != 4*48+16 {
			t.Errorf("after the state was sent the log had %d to %d MiB, want 192 to 208", least, most)
		}
	}
	if least, _ := l.write(32, mib); least != 48 {
		t.Errorf("long after the state was sent the log has %d MiB, want 48", least)
	}
}

// The log is compacted even if its replica always restarts before a full compaction interval has
// been written.
func TestTail_Restarts(t *testing.T) {
	l := &modelLog{}
	for start := range 200 {
		l.tail = &tail{}
		l.tail.begin(uint64(len(l.entries)), uint64(l.bytes))
		if least, most := l.write(1, 1<<10); least != 0 && least < 32 || most > 64 {
			t.Fatalf("start %d: the log had %d to %d MiB, want 32 to 64", start, least, most)
		}
	}
}

// longStore has a log of 1,024 entries of 1 MiB.
type longStore struct{ plainStore }

func (*longStore) Length(_, _ uint64) (entries, bytes uint64) { return 1024, 1024 * mib }

type cutter struct {
	nobody
	keep uint64
}

func (c *cutter) LogGrew(entries uint64) { c.keep = entries }

// A replica compacts the log that it finds at startup, and keeps more of it after sending a
// snapshot.
func TestReplica_Cuts(t *testing.T) {
	for sends, want := range map[bool]uint64{false: 32, true: 128} {
		db, err := pebble.Open("db", &pebble.Options{FS: vfs.NewMem()})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		var cut cutter
		r := New(db, 1, 1, fsm.Options{}, &longStore{}, &cut)
		if _, err := r.Open(nil); err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if sends {
			pinned, err := r.PrepareSnapshot()
			if err != nil {
				t.Fatal(err)
			}
			pinned.(*fsm.Snapshot).Close()
		}
		if _, err := r.Update([]sm.Entry{{Index: 1}}); err != nil || cut.keep != want+1 {
			t.Errorf("state sent %t: got %v, and %d entries kept, want %d and the new one", sends, err, cut.keep, want)
		}
	}
}
