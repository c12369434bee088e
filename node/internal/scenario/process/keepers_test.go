//go:build integration && unix

package process_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// keepers is three processes that share a shard of records, with all their output, including that
// of killed processes.
type keepers struct {
	*crew

	// Guarded by mu:
	owner  int             // who said last that it owns the shard
	writes []int           // acknowledged to each
	first  node.Revision   // the first change, which follows the shard's base
	last   []node.Revision // told to each
	log    map[node.Revision]said
	ops    []said
}

// said is a reported write or read, or an event, which has no times.
type said struct {
	key, value  string
	rev         node.Revision
	begun, over time.Duration
	write       bool
}

func newKeepers(t *testing.T) *keepers {
	const n = 3
	return &keepers{crew: newCrew(t, n, time.Minute), writes: make([]int, n), last: make([]node.Revision, n), log: map[node.Revision]said{}}
}

// start starts keeper i, which resumes its watch.
func (k *keepers) start(i, life int) {
	k.t.Helper()
	k.mu.Lock()
	from := k.last[i] + 1
	k.mu.Unlock()
	k.crew.start(i, life, keeperName, k.hear, keeperFrom+"="+fmt.Sprint(from))
}

func (k *keepers) hear(i int, line string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	what, rest, _ := strings.Cut(line, " ")
	var x said
	var err error
	switch what {
	case "open":
		k.openedLocked(i, rest)
	case "owns":
		k.owner = i
	case "event":
		_, err = fmt.Sscan(rest, &x.key, &x.rev, &x.value)
		k.eventLocked(i, x)
	case "write", "read":
		var begun, over int64
		_, err = fmt.Sscan(rest, &x.key, &x.rev, &x.value, &begun, &over)
		x.begun, x.over, x.write = time.Duration(begun), time.Duration(over), what == "write"
		k.ops = append(k.ops, x)
		if x.write {
			k.writes[i]++
		}
	default:
		err = fmt.Errorf("unexpected")
	}
	if err != nil {
		k.t.Errorf("keeper %d says %q: %v", i, line, err)
	}
	k.tell()
}

// eventLocked records a watch event. Nothing else is written, so every keeper must report every
// revision once and in order, across restarts, and all keepers must agree.
func (k *keepers) eventLocked(i int, x said) {
	if k.first == 0 {
		k.first = x.rev
	}
	if x.rev != max(k.last[i]+1, k.first) {
		k.t.Errorf("keeper %d was told of revision %d after %d", i, x.rev, k.last[i])
	}
	k.last[i] = x.rev
	if was, ok := k.log[x.rev]; ok && was != x {
		k.t.Errorf("keeper %d was told of %+v, another of %+v", i, x, was)
	}
	k.log[x.rev] = x
}

// untilAllWrite waits until each keeper has written a little more and has seen all changes so far.
func (k *keepers) untilAllWrite() {
	k.t.Helper()
	k.mu.Lock()
	before, last := slices.Clone(k.writes), slices.Max(k.last)
	k.mu.Unlock()
	k.until("all keepers to write and to be told", func() bool {
		for i := range k.writes {
			if k.writes[i] < before[i]+5 || k.last[i] < last {
				return false
			}
		}
		return true
	})
}

// victim picks the shard's owner or another keeper.
func (k *keepers) victim(owner bool) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	if owner {
		return k.owner
	}
	return (k.owner + 1) % len(k.lives)
}

// check compares the acknowledged writes and the reads so far with the watch events.
func (k *keepers) check() {
	k.t.Helper()
	k.mu.Lock()
	ops := slices.Clone(k.ops)
	k.mu.Unlock()
	last := slices.MaxFunc(ops, func(a, b said) int { return cmp.Compare(a.rev, b.rev) }).rev
	k.until("all to be told of the last write", func() bool { return slices.Min(k.last) >= last })
	k.mu.Lock()
	defer k.mu.Unlock()
	values := map[string]node.Revision{}
	for rev, x := range k.log {
		if again, ok := values[x.value]; ok {
			k.t.Errorf("%q was written twice, at %d and %d", x.value, rev, again)
		}
		values[x.value] = rev
	}
	for _, x := range ops {
		if is := k.log[x.rev]; x.rev != 0 && (is.key != x.key || is.value != x.value) {
			k.t.Errorf("lost: %+v, but revision %d is %+v", x, x.rev, is)
		}
	}
	checkOrder(k.t, ops)
	k.t.Logf("%d revisions, %d operations", len(k.log), len(ops))
}

// checkOrder checks that no operation on a key sees an older revision than an operation that ended
// before it began.
func checkOrder(t *testing.T, ops []said) {
	t.Helper()
	over := slices.Clone(ops)
	slices.SortFunc(over, func(a, b said) int { return cmp.Compare(a.over, b.over) })
	slices.SortFunc(ops, func(a, b said) int { return cmp.Compare(a.begun, b.begun) })
	known := map[string]said{}
	for _, x := range ops {
		for ; over[0].over < x.begun; over = over[1:] {
			if over[0].rev > known[over[0].key].rev {
				known[over[0].key] = over[0]
			}
		}
		if was := known[x.key]; x.rev < was.rev || x.write && x.rev == was.rev {
			t.Errorf("went back: %+v after %+v", x, was)
		}
	}
}

// Processes are killed and stopped while they write, read and watch. They lose no acknowledged
// write, read nothing stale, and see each change once and in order across restarts. All of them
// make progress after each fault.
func TestProcesses_Config(t *testing.T) {
	t.Parallel()
	k := newKeepers(t)
	for i := range k.lives {
		k.start(i, 0)
	}
	k.untilAllWrite()
	for round := range harness.Scale(4, 400) {
		<-time.After(rand.N(100 * time.Millisecond))
		i := k.victim(round%4 < 2)
		if round%2 == 0 {
			k.lives[i].signal(t, syscall.SIGKILL)
			_ = k.lives[i].end() // it says that it was killed
			k.start(i, round+1)
		} else {
			k.lives[i].signal(t, syscall.SIGSTOP)
			<-time.After(time.Second + rand.N(2*time.Second)) // another becomes the owner, or nearly
			k.lives[i].signal(t, syscall.SIGCONT)
		}
		k.untilAllWrite()
	}
	k.check()
}
