//go:build integration && unix

package process_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
)

// hearsay lets a test wait for the output of child processes.
type hearsay struct {
	t        *testing.T
	patience time.Duration
	news     chan struct{} // has an element after something was said
	mu       sync.Mutex    // guards what was said
}

func newHearsay(t *testing.T, patience time.Duration) *hearsay {
	return &hearsay{t: t, patience: patience, news: make(chan struct{}, 1)}
}

// tell makes until evaluate its condition again.
func (h *hearsay) tell() {
	select {
	case h.news <- struct{}{}:
	default:
	}
}

// until waits until ok returns true. It calls ok under the mutex after each line of output.
func (h *hearsay) until(what string, ok func() bool) {
	h.t.Helper()
	limit := time.After(h.patience)
	for {
		h.mu.Lock()
		done := ok()
		h.mu.Unlock()
		switch {
		case done:
			return
		case h.t.Failed():
			h.t.FailNow()
		}
		select {
		case <-h.news:
		case <-limit:
			h.t.Fatalf("waited %v for %s", h.patience, what)
		}
	}
}

// Environment variables that configure a process of a crew.
const (
	crewDir  = "OARLOCK_TEST_CREW_DIR"
	crewHost = "OARLOCK_TEST_CREW_HOST" // it listens there
	crewJoin = "OARLOCK_TEST_CREW_JOIN" // addresses, separated by commas
)

// openInCrew opens the node of a process of a crew, and prints "open UUID address".
func openInCrew(ctx context.Context, c node.Config) (*node.Node, error) {
	c.Dir, c.Bind, c.Bootstrap, c.Logger = os.Getenv(crewDir), os.Getenv(crewHost)+":0", 3, hclog.NewNullLogger()
	if join := os.Getenv(crewJoin); join != "" {
		c.Join = strings.Split(join, ",")
	}
	n, err := node.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	fmt.Println("open", n.ID(), n.Addr())
	return n, nil
}

// A crew is a group of processes with one node each. They keep their directories across restarts.
type crew struct {
	*hearsay
	host  string // a loopback address of its own: on another a node of another test may get the port of one that is gone, and be taken for it
	dirs  []string
	lives []*selfProc

	// Guarded by mu:
	ids   []string
	addrs []string // "" until the node is open
}

// newCrew creates a crew of n processes without starting them. Processes that still run at the end
// of the test are stopped.
func newCrew(t *testing.T, n int, patience time.Duration) *crew {
	host := "127.0.0.1"
	if runtime.GOOS == "linux" { // others have no more than one without set-up
		host = fmt.Sprintf("127.%d.%d.%d", 1+rand.N(250), rand.N(250), 1+rand.N(250))
	}
	c := &crew{hearsay: newHearsay(t, patience), host: host, lives: make([]*selfProc, n), ids: make([]string, n), addrs: make([]string, n)}
	for i := range n {
		c.dirs = append(c.dirs, t.TempDir())
		t.Cleanup(func() {
			if c.lives[i] == nil {
				return
			}
			if err := c.lives[i].end(); err != nil {
				t.Errorf("process %d: %v", i, err)
			}
		})
	}
	return c
}

// start starts process i in the role that the variable what selects, in its old directory and under
// a new name. It waits until the node is open.
func (c *crew) start(i, life int, what string, hear func(i int, line string), environment ...string) {
	c.t.Helper()
	c.mu.Lock()
	c.addrs[i] = ""
	join := strings.Join(slices.DeleteFunc(slices.Clone(c.addrs), func(a string) bool { return a == "" }), ",")
	c.mu.Unlock()
	environment = append(environment, what+"="+fmt.Sprintf("%c%d", 'a'+i, life), crewDir+"="+c.dirs[i], crewHost+"="+c.host, crewJoin+"="+join)
	c.lives[i] = startSelf(c.t, func(line string) { hear(i, line) }, environment...)
	c.until("a process to open its node", func() bool { return c.addrs[i] != "" })
}

// openedLocked records the line that openInCrew prints.
func (c *crew) openedLocked(i int, said string) { c.ids[i], c.addrs[i], _ = strings.Cut(said, " ") }
