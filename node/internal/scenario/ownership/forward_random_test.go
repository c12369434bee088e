//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Clients act on a beat, handlers half a beat later, and deadlines pass in between. Two events thus never
// race, and each exchange has one right outcome.
const beat = 400 * time.Millisecond

// An exchange is a random handler and its client. Each has a random source of its own.
type exchange struct {
	seed    uint64
	began   time.Time
	upgrade bool
	handler journal
	done    chan struct{}
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func kindOfError(err error) string {
	for _, kind := range []error{nil, io.EOF, io.ErrUnexpectedEOF, os.ErrDeadlineExceeded} {
		if errors.Is(err, kind) {
			return fmt.Sprint(kind)
		}
	}
	return "another error"
}

// pause sleeps until a later turn of the handler.
func (x *exchange) pause(random *rand.Rand) {
	sinceTurn := (time.Since(x.began) + beat/2) % beat
	time.Sleep(pick[time.Duration](random, 1, 1, 2, 5)*beat - sinceTurn)
}

func (x *exchange) serve(w http.ResponseWriter, r *http.Request) {
	defer close(x.done)
	random, control := rand.New(rand.NewPCG(x.seed, 1)), http.NewResponseController(w)
	if x.upgrade {
		conn, buffered := switchProtocols(w, r)
		defer conn.Close()
		x.read(r.Context(), random, pick[io.Reader](random, conn, buffered), conn.SetReadDeadline, conn)
		if pick(random, false, true) {
			_ = conn.(rawConn).CloseWrite()
		}
		fmt.Fprint(conn, "bye")
		return
	}
	_ = control.EnableFullDuplex()
	x.read(r.Context(), random, r.Body, control.SetReadDeadline, io.Discard)
	w.WriteHeader(pick(random, 200, 201, 404, 503))
	for range random.IntN(4) {
		_ = control.SetWriteDeadline(pick(random, time.Time{}, time.Time{}, time.Now().Add(beat*5/4)))
		_, _ = w.Write(make([]byte, pick(random, 200, 8300, 60_000)))
		_ = control.Flush()
		x.pause(random)
	}
	if random.IntN(8) == 0 {
		panic(http.ErrAbortHandler)
	}
}

// read notes the result of each read, and the state of the context around it.
func (x *exchange) read(ctx context.Context, random *rand.Rand, from io.Reader, setDeadline func(time.Time) error, echo io.Writer) {
	var err error
	for reads := random.IntN(5); ; reads-- {
		x.pause(random)
		x.handler.notef("context: %v", ctx.Err())
		if reads == 0 || err != nil {
			return
		}
		_ = setDeadline(time.Now().Add(pick[time.Duration](random, 1, 10, 10)*beat + beat/4))
		var n int64
		n, err = io.CopyN(io.Discard, from, pick[int64](random, 7, 5001, 1<<20))
		_ = setDeadline(time.Time{})
		x.handler.notef("read %d: %s", n, kindOfError(err))
		fmt.Fprintln(echo, n)
	}
}

// visit returns what the client gets.
func (x *exchange) visit(v visitor) string {
	random := rand.New(rand.NewPCG(x.seed, 2))
	parts, size, chunked := random.IntN(4), pick(random, 100, 3000, 70_000), pick(random, false, true)
	part, end := string(make([]byte, size)), ""
	var conn rawConn
	var upgraded io.Reader
	switch {
	case x.upgrade:
		conn, upgraded = v.dialUpgrade("random")
	case chunked:
		conn = v.dial(http.MethodPost, "Transfer-Encoding: chunked\r\n\r\n")
		part, end = fmt.Sprintf("%x\r\n%s\r\n", size, part), pick(random, "0\r\n\r\n", "0\r\n\r\n", "")
	default:
		conn = v.dial(http.MethodPost, fmt.Sprintf("Content-Length: %d\r\n\r\n", parts*size+pick(random, 0, 0, 50)))
	}
	defer conn.Close()
	stall := func() { time.Sleep(pick[time.Duration](random, 0, 0, 1, 4) * beat) }
	for range parts {
		stall()
		fmt.Fprint(conn, part)
	}
	fmt.Fprint(conn, end)
	stall()
	switch pick(random, "close", "half-close", "wait") {
	case "close":
		return "closed"
	case "half-close":
		_ = conn.CloseWrite()
	}
	stall()
	if !x.upgrade {
		return readResponse(conn)
	}
	all, err := io.ReadAll(upgraded)
	return fmt.Sprintf("%q %s", all, kindOfError(err))
}

// Random handlers and clients see the same on a plain server, on the holder and through a relay.
func TestNode_Forward_RandomExchanges(t *testing.T) {
	first, _ := strconv.ParseUint(os.Getenv("OARLOCK_SEED"), 10, 64)
	count := uint64(300)
	if os.Getenv("OARLOCK_NIGHTLY") != "" {
		count = 3000
	}
	harness.Run(t, 2, siteOptions(), func(t *testing.T, c *nodetest.Cluster) {
		var exchanges sync.Map
		find := func(r *http.Request) *exchange {
			x, _ := exchanges.Load(r.URL.Path)
			return x.(*exchange)
		}
		serve := func(w http.ResponseWriter, r *http.Request) { find(r).serve(w, r) }
		timeout := func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				beats := pick[time.Duration](rand.New(rand.NewPCG(find(r).seed, 3)), 2, 6, 1000, 1000)
				ctx, cancel := context.WithTimeout(r.Context(), beats*beat+beat/4)
				defer cancel()
				next.ServeHTTP(w, r.WithContext(ctx))
			})
		}
		s := newSite(t)
		s.serve(plain, nil, timeout(http.HandlerFunc(serve)))
		s.forward(c, serve, timeout)
		outcome := func(seed uint64, host int) string {
			x, path := &exchange{seed: seed, began: time.Now(), upgrade: seed%3 == 0, done: make(chan struct{})}, fmt.Sprint("/", seed, "/", host)
			exchanges.Store(path, x)
			client := x.visit(s.visitor(host, http1, path))
			select {
			case <-x.done:
			case <-time.After(time.Minute):
			}
			return "client: " + client + "; handler: " + x.handler.take()
		}
		var wg sync.WaitGroup
		for seed := first; seed < first+count; seed++ {
			time.Sleep(10 * time.Millisecond)
			wg.Go(func() { // Stops with its three exchanges.
				want := outcome(seed, plain)
				for host, way := range []string{direct, viaShared} {
					if got := outcome(seed, host); got != want {
						t.Errorf("OARLOCK_SEED=%d, %s:\n got %s\nwant %s", seed, way, got, want)
					}
				}
			})
		}
		wg.Wait()
	})
}
