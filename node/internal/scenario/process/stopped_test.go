//go:build integration && unix

package process_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Environment variables that configure a process which repeatedly holds a lock and prints when.
const (
	holderDir  = "OARLOCK_TEST_HOLDER_DIR"
	holderBusy = "OARLOCK_TEST_HOLDER_BUSY" // not empty: it also computes without end, on its only CPU
)

// holderTTL is the TTL of the holders' locks.
const holderTTL = time.Second

// beHolder keeps taking the lock until ctx ends. It prints "grant token time" after each grant, and
// "write token time" after each successful check. The time counts from the machine's boot and is
// read before the check.
func beHolder(ctx context.Context, join string) error {
	if os.Getenv(holderBusy) != "" {
		runtime.GOMAXPROCS(1)
		go func() { // stops with ctx
			for ctx.Err() == nil {
				for i := 0; i < 1e8; i++ {
				}
			}
		}()
	}
	n, err := node.Open(ctx, node.Config{Name: os.Getenv(holderDir), Dir: os.Getenv(holderDir), Bind: "127.0.0.1:0", Join: []string{join},
		NoReplicas: true, Logger: hclog.NewNullLogger()})
	if err != nil {
		return err
	}
	defer n.Close()
	for ctx.Err() == nil {
		l, err := n.ShardAt(1).Lock(ctx, "l", &node.LockOptions{TTL: holderTTL})
		if err != nil {
			continue // the session was lost meanwhile, or ctx ended
		}
		fmt.Println("grant", uint64(l.Token()), int64(sinceBoot()))
		for {
			at := sinceBoot()
			if l.Check() != nil {
				break
			}
			fmt.Println("write", uint64(l.Token()), int64(at))
			select {
			case <-time.After(5 * time.Millisecond):
			case <-ctx.Done():
				return nil
			}
		}
	}
	return nil
}

// holders is the processes that compete for the lock, with their output.
type holders struct {
	*hearsay
	procs []*selfProc

	// Guarded by mu:
	grants map[node.Token]grantSeen
	high   node.Token // the last grant
}

// grantSeen records a grant: its holder, its latest possible time, and the start of its last
// successful check.
type grantSeen struct {
	to        int
	at, wrote time.Duration
	writes    int
}

// start starts one more holder.
func (h *holders) start(addr string, environment ...string) {
	h.t.Helper()
	i := len(h.procs)
	p := startSelf(h.t, func(line string) { h.hear(i, line) }, append(environment, holderJoin+"="+addr, holderDir+"="+h.t.TempDir())...)
	h.procs = append(h.procs, p)
	h.t.Cleanup(func() {
		if err := p.end(); err != nil {
			h.t.Errorf("holder %d: %v", i, err)
		}
	})
}

func (h *holders) hear(i int, line string) {
	var what string
	var token, at int64
	if _, err := fmt.Sscan(line, &what, &token, &at); err != nil {
		h.t.Errorf("holder %d says %q: %v", i, line, err)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.grants[node.Token(token)]
	if what == "grant" {
		g.to, g.at = i, time.Duration(at)
		h.high = max(h.high, node.Token(token))
	} else {
		g.wrote = time.Duration(at)
		g.writes++
	}
	h.grants[node.Token(token)] = g
	h.tell()
}

// awaitWriter waits until the latest holder writes, and returns that holder.
func (h *holders) awaitWriter() (i int, token node.Token) {
	h.t.Helper()
	h.mu.Lock()
	token, writes := h.high, h.grants[h.high].writes
	h.mu.Unlock()
	h.until("a holder to write", func() bool {
		if h.high != token {
			token, writes = h.high, 0
		}
		i = h.grants[token].to
		return h.grants[token].writes > writes
	})
	return i, token
}

// check verifies that no check of an earlier grant succeeded after a later grant was made.
func (h *holders) check() {
	h.t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	for a, was := range h.grants {
		for b, is := range h.grants {
			if a < b && is.at > 0 && was.wrote > is.at {
				h.t.Errorf("two writers: holder %d of token %d checks well %v after holder %d had token %d", was.to, a, was.wrote-is.at, is.to, b)
			}
		}
	}
}

// handedOn reports whether both processes have held the lock, and one of them more than once.
func (h *holders) handedOn() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	by := map[int]int{}
	for _, g := range h.grants {
		by[g.to]++
	}
	return by[0] > 0 && by[1] > 0 && len(h.grants) > 2
}

// Real processes are stopped by a signal for about their TTL, at any phase of renewal, or share
// their only CPU with a busy loop. None writes after another process has the lock, because each
// check reads the clock instead of relying on a timer.
//
// See https://github.com/redisson/redisson/issues/2665.
func TestProcesses_StoppedHolderNeverWritesAgain(t *testing.T) {
	t.Parallel()
	n := harness.OpenCluster(t, 1)[0]
	h := &holders{hearsay: newHearsay(t, time.Minute), grants: map[node.Token]grantSeen{}}
	h.start(n.Addr())
	h.start(n.Addr(), holderBusy+"=1")
	rounds, begun := harness.Scale(harness.UnderRace(10, 4), 500), time.Now()
	for n := 0; n < rounds || !h.handedOn() && time.Since(begun) < 2*time.Minute; n++ { // the busy one may take long to begin
		i, _ := h.awaitWriter()
		<-time.After(rand.N(holderTTL / 4))
		h.procs[i].signal(t, syscall.SIGSTOP)
		<-time.After(holderTTL - 200*time.Millisecond + rand.N(400*time.Millisecond))
		h.procs[i].signal(t, syscall.SIGCONT)
	}
	h.awaitWriter()
	h.check()
	if !h.handedOn() {
		h.mu.Lock()
		defer h.mu.Unlock()
		t.Errorf("grants: %v, want that the lock changes hands", h.grants)
	}
}
