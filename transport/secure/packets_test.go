package secure

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/transport"
)

// A packet is unreadable on the wire, and no copy with a flipped bit or a cut end is delivered.
func TestPackets_Altered(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		a, b, wire := w.secure(1, withSecrets("a")), w.secure(2, withSecrets("a")), w.plain(9)
		wantTalk(t, a, b)
		w.Cut(a.Addr(), b.Addr()) // so that the copies are no replays
		a.WriteTo([]byte("confidential"), b.Addr())
		packet := a.lastPacket()
		if bytes.Contains(packet, []byte("confidential")) {
			t.Errorf("the packet is readable: %q", packet)
		}
		for bit := range 8 * len(packet) {
			altered := bytes.Clone(packet)
			altered[bit/8] ^= 1 << (bit % 8)
			wire.WriteTo(altered, b.Addr())
		}
		for n := range len(packet) {
			wire.WriteTo(packet[:n], b.Addr())
		}
		if got := received(b); len(got) != 0 || b.Stats().RefusedPackets != uint64(9*len(packet)) {
			t.Errorf("delivered %q and refused %d, want all %d refused", got, b.Stats().RefusedPackets, 9*len(packet))
		}
		wantOneLine(t, b, "refused a packet")
		wire.WriteTo(packet, b.Addr())
		if p := <-b.Packets(); string(p.Data) != "confidential" || p.From != a.Addr() {
			t.Errorf("the genuine packet: got %q from %s", p.Data, p.From)
		}
	})
}

// A recorded packet is refused by its addressee, its sender, another member, and a restarted addressee.
func TestPackets_Replayed(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		a, b, c := w.secure(1, withSecrets("a")), w.secure(2, withSecrets("a")), w.secure(3, withSecrets("a"))
		wantTalk(t, a, c)
		wantTalk(t, a, b)
		packet, wire := a.lastPacket(), w.plain(9)
		replay := func(name string, to peer) {
			wire.WriteTo(packet, to.Addr())
			if got := received(to); len(got) != 0 || to.Stats().RefusedPackets != 1 {
				t.Errorf("%s: delivered %q and refused %d, want one refused", name, got, to.Stats().RefusedPackets)
			}
		}
		replay("addressee", b)
		replay("sender", a)
		replay("another member", c)
		b.Close()
		b = w.secure(2, withSecrets("a"))
		wantTalk(t, b, a)
		replay("restarted addressee", b)
	})
}

// After a restart, either a packet from the peer or any connection to it replaces the stale session.
func TestPackets_PeerRestarts(t *testing.T) {
	for name, contact := range map[string]func(t *testing.T, a, b transport.Transport){
		"packet":     func(_ *testing.T, a, b transport.Transport) { delivers(b, a) },
		"connection": func(t *testing.T, a, b transport.Transport) { connect(t, a, b) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w world) {
				a, b := w.secure(1, withSecrets("a")), w.secure(2, withSecrets("a"))
				wantTalk(t, a, b)
				b.Close()
				b = w.secure(2, withSecrets("a"))
				contact(t, a, b)
				if !delivers(a, b) {
					t.Error("the packet was lost")
				}
			})
		})
	}
}

// When a migration is rolled back, a connection shows that the peer can no longer open sealed packets.
func TestPackets_PeerReturnsToPlaintext(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		mixed := Config{Secret: secret("a"), AllowPlaintext: true}
		a, b := w.secure(1, mixed), w.secure(2, mixed)
		wantTalk(t, a, b)
		b.Close()
		wantTalk(t, a, w.plain(2))
	})
}

// Sessions are renewed without losing a packet, and old ones are forgotten.
func TestPackets_Renewal(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		a, b := w.secure(1, withSecrets("a")), w.secure(2, withSecrets("a"))
		keys := map[keyID]bool{}
		for began := time.Now(); time.Since(began) < 10*renewAfter; time.Sleep(time.Minute) {
			if !delivers(a, b) || !delivers(b, a) {
				t.Fatalf("a packet was lost after %v", time.Since(began))
			}
			id, _ := sealedKeyID(a.lastPacket())
			keys[id] = true
		}
		a.Close()
		if len(keys) < 9 || len(keys) > 21 || len(a.sessions.byKey) > 5 {
			t.Errorf("used %d keys and kept %d sessions, want 9 to 21 and at most 5", len(keys), len(a.sessions.byKey))
		}
	})
}

// Only the latest packets wait for a session.
func TestPackets_QueueIsBounded(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		a, b := w.secure(1, withSecrets("a")), w.secure(2, withSecrets("a"))
		const letters = "abcdefghijklmnopqrst"
		for _, letter := range []byte(letters) {
			a.WriteTo([]byte{letter}, b.Addr())
		}
		got := received(b)
		slices.Sort(got)
		if strings.Join(got, "") != letters[len(letters)-maxWaiting:] {
			t.Errorf("got %q, want the last %d", got, maxWaiting)
		}
	})
}

// The window accepts a counter exactly if it is new and among the latest 64.
func FuzzWindow(f *testing.F) {
	f.Add([]byte{1, 3, 2, 2, 3, 67, 4, 3, 200, 137, 136, 137})
	f.Fuzz(func(t *testing.T, counters []byte) {
		var w window
		seen, highest := map[int]bool{}, 0
		for _, b := range counters {
			n := int(b)
			want := !seen[n] && n > highest-64
			if got := w.accept(uint64(n)); got != want {
				t.Fatalf("counter %d of %v: got %v, want %v", n, counters, got, want)
			}
			seen[n], highest = true, max(highest, n)
		}
	})
}

// Nothing but the genuine packet opens.
func FuzzOpenPacket(f *testing.F) {
	key, err := newPacketKey(keyID{1}, secret("k"))
	if err != nil {
		f.Fatal(err)
	}
	genuine := (&session{send: key}).seal([]byte("ping"))
	f.Add(genuine)
	f.Fuzz(func(t *testing.T, b []byte) {
		var receiver Transport
		receiver.sessions.add(&session{receive: key, born: time.Now()})
		_, err := receiver.openPacket(transport.Packet{Data: bytes.Clone(b)})
		if (err == nil) != bytes.Equal(b, genuine) {
			t.Errorf("packet %x: got %v", b, err)
		}
	})
}
