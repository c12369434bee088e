package syncx

import (
	"sync"
	"testing"
)

// A closed gate rejects callers, and the channel of Close waits for the callers inside.
func TestGate_Close(t *testing.T) {
	g := NewGate()
	var inside, after sync.WaitGroup
	entered, leave := make(chan struct{}), make(chan struct{})
	for range 10 {
		inside.Go(func() {
			if !g.Enter() {
				t.Error("an open gate refused")
				return
			}
			entered <- struct{}{}
			<-leave
			g.Leave()
		})
	}
	for range 10 {
		<-entered
	}
	closed := make(chan struct{})
	after.Go(func() {
		<-g.Close()
		close(closed)
	})
	for g.Enter() { // until close has begun
		g.Leave()
	}
	select {
	case <-closed:
		t.Fatal("close returned while callers were inside")
	default:
	}
	close(leave)
	inside.Wait()
	after.Wait()
	if g.Enter() {
		t.Error("a closed gate let a caller in")
	}
	<-g.Close() // again: returns at once
}
