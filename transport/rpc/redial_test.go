package rpc_test

import (
	"errors"
	"testing"
	"time"
)

// Dials become rarer during a long outage, and the server is still found within 250 ms.
func TestClient_Call_LongOutage(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, w *world) {
		if err := errors.Join(w.server.Close(), w.servers.Close()); err != nil {
			t.Fatal(err)
		}
		for range 4 {
			w.dials.Store(0)
			for range 100 {
				w.timed(time.Second, methodEcho, nil)
				time.Sleep(10 * time.Millisecond)
			}
		}
		if got := w.dials.Load(); got != 4 {
			t.Errorf("got %d dials in the fourth second, want 4", got)
		}
		w.serve(t, nil)
		time.Sleep(250 * time.Millisecond)
		if _, _, err := w.timed(time.Second, methodEcho, nil); err != nil {
			t.Errorf("after the outage: got %v", err)
		}
	})
}
