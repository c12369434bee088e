//go:build integration

package procs

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// In both directions, a relay delays each packet by the same time and drops the given share.
func TestRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sent, delay = 2000, 400 * time.Millisecond
		left, a := net.Pipe()
		b, right := net.Pipe()
		r := &relay{a: a, b: b, delay: delay, loss: 0.4}
		r.start()
		defer r.close()
		for from, to := range map[net.Conn]net.Conn{left: right, right: left} {
			for range sent {
				from.Write([]byte{0})
			}
			to.SetReadDeadline(time.Now().Add(delay - 1))
			early, _ := io.ReadAll(to)
			to.SetReadDeadline(time.Now().Add(2))
			due, _ := io.ReadAll(to)
			if len(early) > 0 || len(due) < sent*0.5 || len(due) > sent*0.7 {
				t.Errorf("got %d packets early and %d on time, want 0 and about %v", len(early), len(due), sent*0.6)
			}
		}
	})
}
