package limit

import (
	"fmt"
	"net"
	"testing"
	"time"
)

// Each key gets one line a minute, with the number of suppressed lines. The keys are bounded.
func TestLines_Note(t *testing.T) {
	var r Lines
	now := time.Now()
	steps := []struct {
		host     string
		after    time.Duration
		unlogged int
		log      bool
	}{
		{"a", 0, 0, true}, {"a", 0, 0, false}, {"b", 0, 0, true}, {"a", logInterval - 1, 0, false},
		{"a", 1, 2, true}, {"a", 1, 0, false}, {"a", logInterval, 1, true},
	}
	for i, s := range steps {
		now = now.Add(s.after)
		if unlogged, log := r.Note(s.host, now); unlogged != s.unlogged || log != s.log {
			t.Errorf("step %d: got %d, %v, want %d, %v", i, unlogged, log, s.unlogged, s.log)
		}
	}
	for i := range 10 * maxKeys {
		r.Note(fmt.Sprint("host ", i), now)
	}
	if len(r.keys) > maxKeys {
		t.Errorf("%d hosts are remembered, want at most %d", len(r.keys), maxKeys)
	}
	if _, log := r.Note("new", now.Add(logInterval)); !log {
		t.Error("a minute after a flood a new host is not logged")
	}
}

type remote struct {
	net.Conn
	addr net.TCPAddr
}

func (r *remote) RemoteAddr() net.Addr { return &r.addr }

func from(host byte, port int) net.Conn {
	return &remote{addr: net.TCPAddr{IP: net.IPv4(10, 0, 0, host), Port: port}}
}

// A flood from one host evicts its own oldest connections, and not an older one of another host.
func TestPending_FloodEvictsItself(t *testing.T) {
	var p Pending
	member := from(1, 1)
	p.Enter(member)
	var flood []net.Conn
	for i := range 3 * MaxPending {
		flood = append(flood, from(2, i))
		var want net.Conn
		if i >= MaxPending-1 {
			want = flood[i-(MaxPending-1)]
		}
		if got := p.Enter(flood[i]); got != want {
			t.Fatalf("connection %d evicted %v, want %v", i, got, want)
		}
	}
	if !p.Leave(member) || p.Leave(flood[0]) {
		t.Error("want the member's connection pending, and the first of the flood evicted")
	}
}
