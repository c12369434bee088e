package syncx

import "testing"

// A waiter is woken only by its own topic, and waiters that leave free their memory.
func TestTopics(t *testing.T) {
	var w Topics
	w.Init()
	a, leaveA := w.Join("a")
	b, leaveB := w.Join("b")
	w.Wake("a")
	w.Wake("nobody waits for it")
	select {
	case <-a:
	default:
		t.Error("a change of a woke nobody")
	}
	select {
	case <-b:
		t.Error("a change of a woke who waits for b")
	default:
	}
	again, leaveAgain := w.Join("a")
	leaveA()
	w.Wake("a")
	select {
	case <-again:
	default:
		t.Error("a second change of a woke nobody")
	}
	leaveAgain()
	leaveB()
	if len(w.m) != 0 {
		t.Errorf("%d names are left", len(w.m))
	}
}
