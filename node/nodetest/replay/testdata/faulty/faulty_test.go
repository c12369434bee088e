// Package faulty has a test for each verdict of the command.
package faulty

import (
	"os"
	"path/filepath"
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
