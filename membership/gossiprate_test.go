package membership

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/oarlock/oarlock/transport"
)

// countedPackets counts the packets that a node sends.
type countedPackets struct {
	transport.Transport
	sent *atomic.Int64
}

func (c countedPackets) WriteTo(b []byte, addr string) error {
	c.sent.Add(1)
	return c.Transport.WriteTo(b, addr)
}

// A large cluster that starts at once converges, probes less often, tolerates a
// short stall, and still spreads a change and notices a crash.
func TestSlowdown_LargeCluster(t *testing.T) {
	t.Parallel()
	withCluster(t, func(t *testing.T, w *testCluster) {
		const n = membersPerSlowdown + 10
		var sent atomic.Int64
		var nodes []*testNode
		for i := 1; i <= n; i++ {
			r := record(i, addrOf(i))
			r.NoReplicas = i > 1
			nodes = append(nodes, w.start(r, []string{addrOf(1)}, func(c *Config) { c.Transport = countedPackets{c.Transport, &sent} }))
		}
		after := func(d time.Duration, what string, want int, match func(Member) bool) {
			t.Helper()
			time.Sleep(d)
			for _, node := range nodes[:n-1] {
				if got := len(node.Select(match)); got != want {
					t.Fatalf("%s: %s sees %d members, want %d", what, node.Self().Name, got, want)
				}
			}
		}
		alive := func(m Member) bool { return m.State == Alive }
		after(25*time.Second, "start", n, alive)
		if nodes[0].gossip.backlog.queue == nil {
			t.Error("memberlist's queue was not found")
		}

		sent.Store(0)
		time.Sleep(5 * time.Second)
		if got := float64(sent.Load()) / n / 5; got > 2.5 {
			t.Errorf("an idle member sends %.1f packets a second, want a probe and an answer", got)
		}

		for i := n - 9; i <= n; i++ {
			w.net.Hold(addrOf(i))
		}
		after(1400*time.Millisecond, "stall", n, alive)
		for i := n - 9; i <= n; i++ {
			w.net.Resume(addrOf(i))
		}

		if err := nodes[1].Update(func(r *Record) { r.Drains = true }); err != nil {
			t.Fatal(err)
		}
		after(2*time.Second, "update", 1, func(m Member) bool { return m.Drains })
		nodes[n-1].kill()
		after(40*time.Second, "crash", 1, func(m Member) bool { return m.State == Failed })
	})
}

// An overflowing queue is cut, and a full exchange is requested instead.
func TestBacklog_Trim(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		b := newBacklog(w.start(record(1, addrOf(1)), nil).gossip.list)
		b.queue.Reset()
		for b.queue.NumQueued() < maxBacklog {
			b.queue.QueueBroadcast(requeued{msgNack})
		}
		b.trim()
		if b.queue.NumQueued() != maxBacklog || len(b.resync) != 0 {
			t.Errorf("a full queue kept %d messages", b.queue.NumQueued())
		}
		b.queue.QueueBroadcast(requeued{msgNack})
		b.trim()
		if b.queue.NumQueued() != keptBacklog || len(b.resync) != 1 {
			t.Errorf("an overflow left %d messages and %d exchanges", b.queue.NumQueued(), len(b.resync))
		}
	})
}

// A node's own messages are sent first after an overflow of larger messages, but only once.
func TestBacklog_KeepsOwnMessages(t *testing.T) {
	for name, act := range map[string]func(*gossip){
		"Update": (*gossip).announce,
		"Leave":  (*gossip).leave,
		"Refutation": func(g *gossip) {
			suspicion := "\x03\x82\xabIncarnation\x09\xa4Node\xda\x00\x24" + testID(1)
			g.transport.packets <- &memberlist.Packet{Buf: []byte(suspicion), From: gossipAddr(addrOf(2))}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, w *testCluster) {
				g := w.start(record(1, addrOf(1)), nil).gossip
				b := newBacklog(g.list)
				b.queue.Reset()
				act(g)
				synctest.Wait()
				for _, want := range []bool{true, false} {
					for range 2 * maxBacklog {
						b.queue.QueueBroadcast(make(requeued, 600))
					}
					urgent := b.trim()
					if first := subjectOf(b.queue.GetBroadcasts(0, maxPacket)[0]) == testID(1); first != want || urgent != want {
						t.Errorf("got first %v and urgent %v, want %v", first, urgent, want)
					}
				}
			})
		})
	}
}

// The rounds resume for a change, however long they have paused. Probes are too rare here to carry it.
func TestGossip_RoundsResume(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		nodes := w.startAll(3, func(c *Config) { c.ProbeInterval = time.Hour })
		for weight := uint32(2); weight < 6; weight++ {
			time.Sleep(7 * time.Second)
			if err := nodes[0].Update(func(r *Record) { r.Weight = weight }); err != nil {
				t.Fatal(err)
			}
			w.until(5*gossipInterval, "the change arrives", func() bool {
				m, _ := nodes[2].Member(testID(1))
				return m.Weight == weight
			})
		}
	})
}

// The slowdown outlasts a period in which many members look dead.
func TestSlowdown_FollowsThePeak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gt gossipTransport
		for _, step := range []struct{ change, want int }{{49, 1}, {1, 2}, {500, 4}, {-540, 4}, {0, 1}} {
			gt.live.add(int64(step.change))
			if gt.slowdown() != step.want {
				t.Errorf("%+v: got %d", step, gt.slowdown())
			}
			time.Sleep(peakMemory * 2 / 3)
		}
	})
}
