// Package faulty has a test for each verdict of the command.
package faulty

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCorrect(t *testing.T) {
	synctest.Test(t, func(*testing.T) { time.Sleep(time.Hour) })
}

func TestWithoutBubble(*testing.T) {}

// Nothing blocks between the two critical sections, so an ordinary run almost never fails.
func TestRace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const updates = 4
		var mu sync.Mutex
		var wg sync.WaitGroup
		sum := 0
		for range updates {
			wg.Go(func() {
				mu.Lock()
				read := sum
				mu.Unlock()
				mu.Lock()
				sum = read + 1
				mu.Unlock()
			})
		}
		wg.Wait()
		if sum != updates {
			t.Error("an update was lost")
		}
	})
}

func TestPanic(t *testing.T) {
	synctest.Test(t, func(*testing.T) { panic("a planned panic") })
}

// isFirstRun depends on a file, which no seed controls.
func isFirstRun() bool { return os.Mkdir(filepath.Join(os.Getenv("FAULTY_DIR"), "ran"), 0o700) == nil }

func TestFailsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if isFirstRun() {
			t.Fail()
		}
	})
}

func TestSleepsOnce(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		if isFirstRun() {
			time.Sleep(time.Second)
		}
	})
}

// The second run has its cases in another order, as with a table in a map.
func TestReordered(t *testing.T) {
	sleeps := []time.Duration{time.Second, time.Hour}
	if isFirstRun() {
		slices.Reverse(sleeps)
	}
	for _, d := range sleeps {
		t.Run(fmt.Sprint(d), func(t *testing.T) {
			synctest.Test(t, func(*testing.T) { time.Sleep(d) })
		})
	}
}

// The test leaves a process behind, which keeps the test's output open until FAULTY_DIR is deleted.
func TestLeavesProcess(t *testing.T) {
	child := exec.Command("sh", "-c", `while [ -d "$FAULTY_DIR" ]; do sleep 1; done`)
	child.Stdout = os.Stdout
	_ = child.Start() // Without sh, the test is merely correct.
	TestCorrect(t)
}

// An ordinary run passes, because Go preempts the loop.
func TestSpin(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		var done atomic.Bool
		go done.Store(true)
		spin(&done)
	})
}

func spin(done *atomic.Bool) {
	for !done.Load() {
	}
}
