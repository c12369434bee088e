package nodetest

import (
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	raftvfs "github.com/lni/vfs"
)

// checkLeaks checks that closed nodes leave no port, file or goroutine behind. It is called once
// all nodes are closed and memberlist's goroutines have had time to exit. The files of a failed
// store stay open until the process ends.
func (k *checker) checkLeaks() {
	for addr := range k.c.net.Stats() {
		k.failf("after Close of all nodes a port is open: %s", addr)
	}
	for _, m := range k.c.all() {
		if names := m.disk.open.names(); len(names) > 0 && !m.disk.failed() {
			k.failf("after Close of node %d these files are open: %s", m.i, names)
		}
	}
	if !running.leave(k.c.bubble) {
		return // the remaining goroutines may belong to another cluster
	}
	for _, g := range leftGoroutines() {
		k.failf("after Close of all nodes a goroutine is left: %s", g)
	}
}

// bubbles counts the clusters in each bubble.
type bubbles struct {
	mu sync.Mutex // guards n
	n  map[string]int
}

var running = bubbles{n: map[string]int{}}

func (b *bubbles) enter(bubble string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.n[bubble]++
}

// leave reports whether the cluster was the last one in its bubble.
func (b *bubbles) leave(bubble string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.n[bubble]--
	if b.n[bubble] > 0 {
		return false
	}
	delete(b.n, bubble)
	return true
}

// leftGoroutines returns the stacks of the other goroutines in this bubble that run node code.
func leftGoroutines() []string {
	head := goroutine()
	bubble := bubbleOf(head)
	if bubble == "" {
		return nil
	}
	var left []string
	id, _, _ := strings.Cut(head, " [")
	for g := range strings.SplitSeq(string(allStacks()), "\n\n") {
		h, _, _ := strings.Cut(g, "\n")
		if bubbleOf(h) == bubble && !strings.HasPrefix(h, id+" [") && inNode(g) {
			left = append(left, g)
		}
	}
	return left
}

// goroutine returns the header of the calling goroutine's stack trace: its number and state.
func goroutine() string {
	b := make([]byte, 128)
	head, _, _ := strings.Cut(string(b[:runtime.Stack(b, false)]), "\n")
	return head
}

// bubbleOf returns the bubble named in the header of a stack trace, or "" if there is none.
func bubbleOf(head string) string {
	_, bubble, _ := strings.Cut(head, "synctest bubble ")
	bubble, _, _ = strings.Cut(bubble, "]")
	bubble, _, _ = strings.Cut(bubble, " ") // Go 1.26 puts the goroutine's labels inside the brackets.
	return bubble
}

// bubble returns the bubble of the calling goroutine.
func bubble() string { return bubbleOf(goroutine()) }

// allStacks returns the stacks of all goroutines. Each attempt stops the whole process, including
// other tests, so the first buffer should be large enough.
func allStacks() []byte {
	for size := runtime.NumGoroutine() * 2 << 10; ; size *= 2 {
		b := make([]byte, size)
		if n := runtime.Stack(b, true); n < size {
			return b[:n]
		}
	}
}

// inNode reports whether a stack contains a function of oarlock or of a library that it uses.
func inNode(stack string) bool {
	const ours = "github.com/oarlock/oarlock/"
	for line := range strings.SplitSeq(stack, "\n") {
		if strings.Contains(line, "_test.") || strings.HasPrefix(line, ours+"node/internal/scenario/") { // test code
			continue
		}
		for _, p := range []string{ours + "node.", ours + "node/internal/", ours + "fsm", ours + "membership", ours + "transport",
			"github.com/lni/dragonboat/", "github.com/cockroachdb/pebble", "github.com/hashicorp/memberlist"} {
			if strings.HasPrefix(line, p) {
				return true
			}
		}
	}
	return false
}

// openFiles are the files and locks of one disk that are open. It is safe for concurrent use.
type openFiles struct {
	mu sync.Mutex // guards m
	m  map[string]int
}

func (o *openFiles) add(name string, n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.m == nil {
		o.m = map[string]int{}
	}
	o.m[name] += n
	if o.m[name] == 0 {
		delete(o.m, name)
	}
}

// opened counts an open file, and returns what to call at its Close.
func (o *openFiles) opened(name string) (closed func()) {
	o.add(name, 1)
	var once sync.Once
	return func() { once.Do(func() { o.add(name, -1) }) }
}

// names lists the open files, or returns "" if there are none.
func (o *openFiles) names() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var all []string
	for _, name := range slices.Sorted(maps.Keys(o.m)) {
		all = append(all, fmt.Sprintf("%s (%d)", name, o.m[name]))
	}
	return strings.Join(all, ", ")
}

// A counted value is counted as open until its Close is called.
type counted struct {
	io.Closer
	closed func()
}

func (c *counted) Close() error {
	c.closed()
	return c.Closer.Close()
}

// logFile is a file that dragonboat has open.
type logFile struct {
	raftvfs.File
	closed func()
}

func (f *logFile) Close() error {
	f.closed()
	return f.File.Close()
}

func (f logFS) count(name string, file raftvfs.File, err error) (raftvfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &logFile{file, f.open.opened(name)}, nil
}

func (s *stateFS) wrap(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &stateFile{File: f, fs: s.FS, f: s.f, closed: s.f.d.open.opened(name), database: inDatabase(name)}, nil
}
