package transport

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Whether the name server answers, fails or hangs, packets go to the last resolved address, and
// only the first packet waits.
func TestNames_Find(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex // guards the variables below, since lookups go on in the background
		addr, hangs, lookups := netip.MustParseAddr("10.0.0.1"), false, 0
		var fails error
		n := &dnsCache{lookup: func(ctx context.Context, host string) (netip.Addr, error) {
			mu.Lock()
			a, err, wait := addr, fails, hangs
			lookups++
			mu.Unlock()
			if wait {
				<-ctx.Done()
				return netip.Addr{}, ctx.Err()
			}
			return a, err
		}}
		change := func(f func()) {
			mu.Lock()
			defer mu.Unlock()
			f()
		}
		find := func(name string) (string, time.Duration, error) {
			began := time.Now()
			a, err := n.resolve(t.Context(), name)
			return a.String(), time.Since(began), err
		}
		expect := func(name, want string) {
			t.Helper()
			if a, took, err := find(name); a != want || took != 0 || err != nil {
				t.Errorf("find %s: got %s, %v after %v, want %s at once", name, a, err, took, want)
			}
		}
		expect("10.9.9.9:7400", "10.9.9.9:7400")
		for range 100 {
			expect("a:7400", "10.0.0.1:7400")
		}
		change(func() {
			if lookups != 1 {
				t.Errorf("lookups: got %d for 100 packets, want 1", lookups)
			}
		})

		// The name now resolves to another address.
		change(func() { addr = netip.MustParseAddr("10.0.0.2") })
		time.Sleep(dnsRefreshInterval + time.Second)
		expect("a:7400", "10.0.0.1:7400")
		synctest.Wait()
		expect("a:7400", "10.0.0.2:7400")

		change(func() { hangs = true })
		for range 100 {
			expect("a:7400", "10.0.0.2:7400")
			time.Sleep(time.Second)
		}
		if _, took, err := find("b:7400"); err == nil || took != firstLookupWait {
			t.Errorf("find an unknown name while the server hangs: got %v after %v, want an error after %v", err, took, firstLookupWait)
		}

		broken := errors.New("no such host")
		change(func() { hangs, fails = false, broken })
		time.Sleep(time.Minute)
		if _, took, err := find("c:7400"); !errors.Is(err, broken) || took != 0 {
			t.Errorf("find a name that does not exist: got %v after %v, want %v at once", err, took, broken)
		}
		expect("a:7400", "10.0.0.2:7400")
	})
}

// A dial uses the last resolved address only while the name server is known to be slow or silent.
// Otherwise the name itself is dialled, because it may resolve to other or additional addresses.
func TestNames_Late(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var takes atomic.Int64 // nanoseconds per answer
		n := &dnsCache{lookup: func(ctx context.Context, _ string) (netip.Addr, error) {
			select {
			case <-time.After(time.Duration(takes.Load())):
				return netip.MustParseAddr("10.0.0.1"), nil
			case <-ctx.Done():
				return netip.Addr{}, ctx.Err()
			}
		}}
		expect := func(when string, want bool) {
			t.Helper()
			to, got := n.fallbackAddr(t.Context(), "a:7400")
			if got != want || got && to.String() != "10.0.0.1:7400" {
				t.Errorf("%s: got %v, %v, want %v", when, to, got, want)
			}
		}
		takes.Store(int64(6 * time.Second))
		expect("nothing is known", false)
		time.Sleep(5 * time.Second)
		expect("there is no answer yet", false)
		time.Sleep(2 * time.Second)
		expect("the answer took 6 s", true)

		takes.Store(int64(time.Millisecond))
		time.Sleep(dnsRefreshInterval)
		expect("it is asked again", true)
		time.Sleep(time.Second)
		expect("the answer took a millisecond", false)

		takes.Store(int64(time.Hour))
		time.Sleep(dnsRefreshInterval)
		expect("the server has just fallen silent", false)
		time.Sleep(2 * time.Second)
		expect("it is silent", true)
		if _, late := n.fallbackAddr(t.Context(), "10.0.0.2:7400"); late {
			t.Error("an address was looked up")
		}
	})
}

// While the name server is silent, a peer that is known by name is dialled at its last resolved
// address.
func TestTCP_Dial_NameServerIsSilent(t *testing.T) {
	x, err := Listen(Config{Bind: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	const peer = "peer.invalid:7400"
	x.udp.dns.entries = map[string]*dnsEntry{peer: {addr: netip.MustParseAddrPort(x.Addr()), finishedAt: time.Now(), slow: true}}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	c, err := x.Dial(ctx, Raft, peer)
	if err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
}

// A packet goes to one of the host's addresses that the sender's socket can reach.
func TestReachable(t *testing.T) {
	four, six := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")
	for _, c := range []struct {
		from string
		ips  []netip.Addr
		want netip.Addr
	}{
		{"0.0.0.0", []netip.Addr{six, four}, four},
		{"::", []netip.Addr{six, four}, four},
		{"10.0.0.9", []netip.Addr{six, four}, four},
		{"fd00::9", []netip.Addr{four, six}, six},
		{"fd00::9", []netip.Addr{four}, four},
		{"::", []netip.Addr{six}, six},
		{"::", []netip.Addr{netip.MustParseAddr("::ffff:10.0.0.1")}, four},
	} {
		if got := pickAddr(c.ips, netip.MustParseAddr(c.from)); got != c.want {
			t.Errorf("from %s to a host with %v: got %v, want %v", c.from, c.ips, got, c.want)
		}
	}
}
