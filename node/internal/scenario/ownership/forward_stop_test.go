//go:build integration

package ownership_test

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

const (
	textFrame  = "\x81\x04text"
	closeFrame = "\x88\x02\x03\xe9"
)

// serveStreams answers with a stream that never ends by itself. A WebSocket is in the middle of a frame
// for most of the time, and outlives its handler.
func serveStreams(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		w.Header().Set("Content-Type", r.Header.Get("Accept"))
		sendNow(w, "data: a\n\n")
		<-r.Context().Done()
		return
	}
	conn, _ := switchProtocols(w, r)
	go func() { // Stops with the connection.
		defer conn.Close()
		for i := 0; ; i++ {
			if _, err := conn.Write([]byte{textFrame[i%len(textFrame)]}); err != nil {
				return
			}
			time.Sleep(13 * time.Millisecond)
		}
	}()
}

// wantEnd reads a stream, which must end between the two times from now. Whole text frames are ignored.
func wantEnd(t *testing.T, what string, stream io.Reader, want string, earliest, latest time.Duration) {
	began := time.Now()
	all, err := io.ReadAll(stream)
	got := strings.ReplaceAll(string(all), textFrame, "")
	if err != nil {
		got = "aborted"
	}
	if took := time.Since(began); got != want && want != "anything" || took < earliest || took > latest {
		t.Errorf("%s: got %q after %v, want %q after %v to %v", what, got, took, want, earliest, latest)
	}
}

// When a server stops, event streams and WebSockets end promptly and cleanly. Other responses get the
// drain time, and then end visibly.
func TestNode_Forward_ServerStops(t *testing.T) {
	inEachWay(t, func(t *testing.T, c *nodetest.Cluster, s *site, front int) {
		s.forward(c, serveStreams)
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, protocol := range []string{http1, https, h2c} {
			v := s.visitor(front, protocol, "/")
			events := v.open(v.request(http.MethodGet, nil, "Accept", "text/event-stream; charset=utf-8"))
			download := v.open(v.request(http.MethodGet, nil, "Accept", "text/csv"))
			wg.Go(func() { wantEnd(t, protocol+" events", events, "data: a\n\n", 0, time.Second) })
			wg.Go(func() { wantEnd(t, protocol+" download", download, "aborted", 5*time.Second, 6*time.Second) })
		}
		v := s.visitor(front, http1, "/")
		socket := v.upgrade("websocket")
		wg.Go(func() { wantEnd(t, "WebSocket", socket, closeFrame, 0, 2*time.Second) })
		if front != 0 {
			tunnel := v.upgrade("other")
			wg.Go(func() { wantEnd(t, "tunnel", tunnel, "anything", 10*time.Second, 11*time.Second) })
		}
		_ = s.servers[front].Shutdown(harness.Within(t, 5*time.Second))
		_ = s.servers[front].Close()
	})
}

// hideController is middleware whose writer supports no deadlines, like that of many access logs.
func hideController(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hidden" {
			w = struct{ http.ResponseWriter }{w}
		}
		next.ServeHTTP(w, r)
	})
}

// A second after the shard is lost, no client can keep a handler waiting, and hijacked connections end.
func TestNode_Forward_LossEndsConnections(t *testing.T) {
	inEachWay(t, func(t *testing.T, c *nodetest.Cluster, s *site, front int) {
		var blocked atomic.Int64
		s.forward(c, func(w http.ResponseWriter, r *http.Request) {
			blocked.Add(1)
			defer blocked.Add(-1)
			switch {
			case r.Header.Get("Upgrade") != "":
				serveStreams(w, r)
			case r.Method == http.MethodPost:
				_, _ = io.Copy(io.Discard, r.Body)
			default:
				// The first flush of a ReverseProxy waits for a mutex, which would stop virtual time.
				_, _ = w.Write(make([]byte, 16<<10))
				time.Sleep(time.Millisecond)
				_, _ = io.Copy(w, rand.Reader)
			}
		}, hideController)
		for _, protocol := range []string{http1, h2c} {
			v := s.visitor(front, protocol, "/")
			go v.describe(v.stalledUpload()) // Stops with its connection.
			v = s.visitor(front, protocol, "/hidden")
			v.open(v.request(http.MethodGet, nil))
		}
		socket := s.visitor(front, http1, "/").upgrade("websocket")
		time.Sleep(3 * time.Second)
		before := blocked.Load()
		c.StepClock(0, 2*harness.OwnerLease)
		wantEnd(t, "WebSocket", socket, closeFrame, time.Second, 2*time.Second)
		time.Sleep(time.Millisecond)
		if after := blocked.Load(); before != 4 || after != 0 {
			t.Errorf("got %d blocked handlers before the loss and %d after it, want 4 and 0", before, after)
		}
	})
}

// Streams outlast a pause of the link to their holder. They end within 3 s once the key has left a lost
// machine, also on a relay without a replica.
func TestNode_Forward_HolderIsLost(t *testing.T) {
	harness.Run(t, 4, siteOptions(), func(t *testing.T, c *nodetest.Cluster) {
		s := newSite(t)
		s.forward(c, serveStreams)
		holder := c.AwaitOwner(1)
		var wg sync.WaitGroup
		var ended atomic.Int64
		for _, i := range harness.Others(c, holder) {
			v := s.visitor(i, http1, "/")
			for _, stream := range []io.Reader{v.upgrade("websocket"), v.open(v.request(http.MethodGet, nil))} {
				wg.Go(func() { // Stops with the stream.
					_, _ = io.Copy(io.Discard, stream)
					ended.Add(1)
				})
			}
		}
		c.Drop(holder, 3)
		time.Sleep(3 * time.Second)
		c.Heal()
		time.Sleep(3 * time.Second)
		if got := ended.Load(); got != 0 {
			t.Errorf("%d streams ended while the key stayed, want none", got)
		}
		c.Pause(holder)
		c.Await("another owner", func() bool { return slices.Contains(harness.Others(c, holder), c.Owner(1)) })
		moved := time.Now()
		wg.Wait()
		if took := time.Since(moved); took > 3*time.Second {
			t.Errorf("the streams ended %v after the move, want 3s at most", took)
		}
		c.Resume(holder)
	})
}

// A handler that outlasts the loss of its shard can still respond, and does not spoil the next request.
func TestNode_Forward_LateResponse(t *testing.T) {
	inEachWay(t, func(t *testing.T, c *nodetest.Cluster, s *site, front int) {
		s.forward(c, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				c.StepClock(0, 2*harness.OwnerLease)
				time.Sleep(3 * time.Second)
			}
			fmt.Fprint(w, r.Context().Err())
		})
		for _, protocol := range []string{http1, h2c} {
			v := s.visitor(front, protocol, "/")
			wantPrefix(t, protocol, v.post(""), "200 context canceled")
			wantPrefix(t, protocol, v.get(), "200 <nil>")
		}
	})
}

// A download whose handler returns at the loss of its shard does not look complete. An event stream does.
func TestNode_Forward_NoSilentTruncation(t *testing.T) {
	inEachWay(t, func(t *testing.T, c *nodetest.Cluster, s *site, front int) {
		s.forward(c, serveStreams)
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, protocol := range []string{http1, h2c} {
			for kind, want := range map[string]string{"text/csv": "aborted", "text/event-stream": "data: a\n\n"} {
				v := s.visitor(front, protocol, "/")
				stream := v.open(v.request(http.MethodGet, nil, "Accept", kind))
				wg.Go(func() { wantEnd(t, protocol+" "+kind, stream, want, 0, 2*time.Second) })
			}
		}
		c.StepClock(0, 2*harness.OwnerLease)
	})
}
