package nodetest

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/memnet"
)

// plant runs a one-node cluster whose environment is modified by change. If f is not nil, it runs
// before the cluster ends. plant returns the reports once everything has stopped.
func plant(t *testing.T, change func(c *Cluster, e *env.Env), f func(c *Cluster)) *recorder {
	r := &recorder{TB: t, own: true}
	synctest.Test(t, func(t *testing.T) {
		c := New(r, 0, &Options{Replicas: 1})
		c.o.Env = func(_ int, e *env.Env) { change(c, e) }
		c.Add(func(n *node.Config) { n.Bootstrap, n.Shards, n.Replicas = 1, 1, 1 })
		if f != nil {
			f(c)
		}
		r.end()
		synctest.Wait()
	})
	return r
}

// A slowEndpoint is slow to close.
type slowEndpoint struct {
	*memnet.Endpoint
	d time.Duration
}

func (s slowEndpoint) Close() error {
	time.Sleep(s.d)
	return s.Endpoint.Close()
}

// listening wraps the transport that a node listens on.
func listening(c *Cluster, e *env.Env, wrap func(*memnet.Endpoint, hclog.Logger) transport.Transport) {
	e.Listen = func(bind, _ string, log hclog.Logger) (transport.Transport, error) {
		p, err := c.net.Listen(bind)
		return wrap(p, log), err
	}
}

// The helper reports nothing if no fault is planted, so the reports in the following tests come
// from the planted faults.
func TestPlanted_Nothing(t *testing.T) {
	plant(t, func(*Cluster, *env.Env) {}, (*Cluster).AwaitReady).quiet(t)
}

// An Open, a Close, a Close of a killed node and a Shutdown that take too long are reported.
func TestPlanted_Slow(t *testing.T) {
	closing := func(d time.Duration) func(*Cluster, *env.Env) {
		return func(c *Cluster, e *env.Env) {
			listening(c, e, func(p *memnet.Endpoint, _ hclog.Logger) transport.Transport { return slowEndpoint{p, d} })
		}
	}
	opening := func(c *Cluster, e *env.Env) {
		listening(c, e, func(p *memnet.Endpoint, _ hclog.Logger) transport.Transport {
			time.Sleep(openLimit + time.Second)
			return p
		})
	}
	plant(t, opening, nil).saw(t, "start node 0: did not return")
	plant(t, closing(closeLimit-2*time.Second), nil).quiet(t)
	plant(t, closing(closeLimit+time.Second), nil).saw(t, "close node 0: did not return")
	plant(t, closing(closeLimit+time.Second), func(c *Cluster) { c.Close(0) }).saw(t, "close node 0: did not return")
	plant(t, closing(closeLimit+time.Second), func(c *Cluster) { c.Kill(0) }).saw(t, "close node 0: did not return")
	plant(t, closing(patience+closeLimit+time.Second), func(c *Cluster) { c.Shutdown(0) }).saw(t, "shut node 0 down: did not return")
}

// A call that hangs past its deadline is reported while it hangs. A call that returns in time, or
// has no deadline, is not.
func TestPlanted_HangingCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, r := planted(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		stop := k.byDeadline(ctx, "call in time")
		k.byDeadline(t.Context(), "call without a deadline")
		time.Sleep(time.Second)
		stop()
		<-ctx.Done()
		k.byDeadline(ctx, "call after the deadline")()
		time.Sleep(time.Minute)
		r.quiet(t)
		k.byDeadline(ctx, "hanging call")
		time.Sleep(2 * late)
		r.saw(t, "hanging call did not return")
	})
}

// Each leak of a closed node is reported: a port, a state file, a Raft log file, a lock and a
// goroutine.
func TestPlanted_Leaks(t *testing.T) {
	var left []io.Closer // so that the bubble can end
	keep := func(c io.Closer, err error) {
		if err != nil {
			t.Error(err)
		}
		left = append(left, c)
	}
	for what, change := range map[string]func(*Cluster, *env.Env){
		"a port is open: 127.9.9.9:1": func(c *Cluster, _ *env.Env) { keep(c.net.Listen("127.9.9.9:1")) },
		"files are open: /state (1)":  func(_ *Cluster, e *env.Env) { keep(e.FS.Create("/state", "")) },
		"files are open: /log (1)":    func(_ *Cluster, e *env.Env) { keep(e.RaftFS.Create("/log")) },
		"files are open: /lock (1)":   func(_ *Cluster, e *env.Env) { keep(e.FS.Lock("/lock")) },
		"transport/memnet.(*Endpoint).Accept": func(c *Cluster, _ *env.Env) {
			p, err := c.net.Listen("127.9.9.9:1")
			keep(p, err)
			go func() { // stops when p is closed, at the end
				if _, err := p.Accept(transport.Raft); err == nil {
					t.Error("a connection came")
				}
			}()
		},
	} {
		r := plantThen(t, change, func() {
			for _, l := range slices.Backward(left) {
				if err := l.Close(); err != nil {
					t.Error(err)
				}
			}
			left = nil
		})
		r.saw(t, what)
	}
}

// plantThen is like plant, but calls then inside the bubble after the helper has finished.
func plantThen(t *testing.T, change func(*Cluster, *env.Env), then func()) *recorder {
	return plant(t, change, func(c *Cluster) { c.t.(*recorder).atEnd(then) })
}

// A node failure on a healthy disk is reported, and so is a dragonboat panic, even a recovered one.
// Neither is reported if the test made the node fail.
func TestPlanted_Failures(t *testing.T) {
	fails := func(c *Cluster, e *env.Env) {
		listening(c, e, func(p *memnet.Endpoint, log hclog.Logger) transport.Transport {
			log.Named("raft").Error("panic: invalid commit index", "pkg", "raft")
			log.Error("cannot take what a peer sent", "err", errors.New("handler panicked: index out of range"))
			return p
		})
	}
	seen := plant(t, fails, nil)
	seen.saw(t, "the Raft library panicked: panic: invalid commit index")
	seen.saw(t, "handler panicked: index out of range")
	expected := func(c *Cluster, e *env.Env) {
		c.MayFail(0)
		fails(c, e)
	}
	plant(t, expected, nil).quiet(t)

	r := plant(t, func(*Cluster, *env.Env) {}, func(c *Cluster) {
		c.AwaitReady()
		c.checks.judgeHealth(0, errors.New("gave up"), false)
	})
	r.saw(t, "node 0 failed: gave up")
}

// A rotten node finds a problem in its database.
type rotten struct{ env.Inspector }

func (rotten) Scan() error { return errors.New("entry 7 follows 5") }

// A problem that a node finds in its database is reported.
func TestPlanted_Store(t *testing.T) {
	plant(t, func(_ *Cluster, e *env.Env) {
		inspect := e.Inspect
		e.Inspect = func(i env.Inspector) { inspect(rotten{i}) }
	}, (*Cluster).AwaitReady).saw(t, "the database of node 0: entry 7 follows 5")
}

// A watch is reported if it goes backward, repeats or skips a change, or signals progress too
// early.
func TestPlanted_Watch(t *testing.T) {
	put := func(key string, at, before node.Revision) node.Event {
		e := node.Event{Type: node.EventPut, Revision: at, Record: node.Record{Key: key, Mod: at}}
		if before != 0 {
			e.Prev = node.Record{Key: key, Mod: before}
		}
		return e
	}
	gone := func(key string, at, before node.Revision) node.Event {
		return node.Event{Type: node.EventDelete, Revision: at, Record: node.Record{Key: key, Mod: at}, Prev: node.Record{Key: key, Mod: before}}
	}
	mark := func(typ node.EventType, at node.Revision) node.Event { return node.Event{Type: typ, Revision: at} }
	listed := func(key string, mod, at node.Revision) node.Event {
		return node.Event{Type: node.EventPut, Revision: at, Record: node.Record{Key: key, Mod: mod}, Listed: true}
	}
	missing := node.Event{Type: node.EventDelete, Revision: 9, Record: node.Record{Key: "b"}, Listed: true}
	begins := [][]node.Event{
		{listed("a", 3, 5), listed("b", 5, 5), mark(node.EventSynced, 5)}, // with Initial
		{put("a", 3, 1), put("b", 5, 2)},
	}
	for what, tt := range map[string]struct {
		then []node.Event
		want string // empty if nothing is wrong
	}{
		"Sound":         {[]node.Event{put("a", 6, 3), put("c", 6, 0), gone("b", 8, 5), mark(node.EventProgress, 9), put("b", 10, 0)}, ""},
		"Relisted":      {[]node.Event{listed("a", 9, 9), missing, mark(node.EventSynced, 9), put("a", 10, 9)}, ""},
		"Back":          {[]node.Event{put("a", 8, 3), put("b", 7, 5)}, "came after revision 8"},
		"Twice":         {[]node.Event{put("a", 6, 3), put("a", 6, 6)}, "told twice"},
		"Gap":           {[]node.Event{put("a", 8, 6)}, "follows revision 6, and 3 was told before"},
		"GapAtDelete":   {[]node.Event{gone("a", 8, 6)}, "follows revision 6"},
		"UnseenDelete":  {[]node.Event{put("a", 8, 0)}, "follows revision 0"},
		"EarlyProgress": {[]node.Event{mark(node.EventProgress, 7), put("a", 7, 3)}, "came after progress 7"},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for _, begin := range begins {
					k, r := planted(t)
					m := newMirror(k, "watch")
					for _, e := range append(begin[:len(begin):len(begin)], tt.then...) {
						m.hear(e, nil)
					}
					if tt.want == "" {
						r.quiet(t)
					} else {
						r.saw(t, tt.want)
					}
				}
			})
		})
	}
}
