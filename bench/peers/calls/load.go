package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	bodySize       = 100
	requestTimeout = 10 * time.Second
	// slowRequest is the latency from which a request counts as delayed by an outage.
	slowRequest = time.Second
)

type protocol string

const (
	viaCall    protocol = "call"
	viaGRPC    protocol = "gRPC"
	viaForward protocol = "Forward"
)

// A load has either callers that each wait for their reply, or a fixed rate of requests per second.
type load struct {
	Via                 protocol
	Callers, Rate, Keys int
}

// A tally is the result of a load.
type tally struct {
	Succeeded, Failed int
	FirstError        string
	Took, Longest     time.Duration
	LastTrouble       time.Time // when the last failed or slow request ended
	Resumed           time.Time // the end of the longest time without a success

	lastSuccess time.Time
	longestGap  time.Duration
}

func (t *tally) add(took time.Duration, err error) {
	if err == nil {
		now := time.Now()
		if gap := now.Sub(t.lastSuccess); t.Succeeded > 0 && gap > t.longestGap {
			t.longestGap, t.Resumed = gap, now
		}
		t.Succeeded, t.lastSuccess = t.Succeeded+1, now
	} else {
		t.Failed, t.FirstError = t.Failed+1, cmp.Or(t.FirstError, err.Error())
	}
	t.Longest = max(t.Longest, took)
	if err != nil || took >= slowRequest {
		t.LastTrouble = time.Now()
	}
}

func (t tally) err() error {
	if t.Failed > 0 {
		return fmt.Errorf("%d requests failed, the first with: %s", t.Failed, t.FirstError)
	}
	return nil
}

type sender func(ctx context.Context, key string, body []byte) ([]byte, error)

func (c *child) sendCall(ctx context.Context, key string, body []byte) ([]byte, error) {
	return method("echo").Call(ctx, c.node, key, body)
}

func (c *child) sendForward(ctx context.Context, key string, body []byte) ([]byte, error) {
	w := httptest.NewRecorder()
	c.forward.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/"+key, bytes.NewReader(body)))
	if w.Code != http.StatusOK {
		return nil, fmt.Errorf("status %d: %s", w.Code, w.Body)
	}
	return w.Body.Bytes(), nil
}

// apply connects and starts a load. The returned function ends the load and waits for its requests.
func (c *child) apply(ctx context.Context, l load) (stop func() tally, err error) {
	send, disconnect := sender(c.sendCall), func() {}
	switch l.Via {
	case viaForward:
		send = c.sendForward
	case viaGRPC:
		conn, err := c.dialGRPC(ctx, "0")
		if err != nil {
			return nil, err
		}
		send, disconnect = sendGRPC(conn), func() { conn.Close() }
	}
	if _, err := send(ctx, "0", nil); err != nil {
		return nil, err
	}
	end := l.start(send)
	return func() tally {
		defer disconnect()
		return end()
	}, nil
}

func (l load) start(send sender) (stop func() tally) {
	var (
		mu      sync.Mutex // guards t
		t       tally
		wg      sync.WaitGroup
		stopped atomic.Bool
	)
	body, start := bytes.Repeat([]byte("x"), bodySize), time.Now()
	request := func() {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		began := time.Now()
		reply, err := send(ctx, strconv.Itoa(rand.IntN(l.Keys)), body)
		if err == nil && !bytes.Equal(reply, body) {
			err = errors.New("the reply differs from the request")
		}
		mu.Lock()
		defer mu.Unlock()
		t.add(time.Since(began), err)
	}
	for range l.Callers {
		wg.Go(func() { // Stops with the load.
			for !stopped.Load() {
				request()
			}
		})
	}
	wg.Go(func() { // Stops with the load.
		for due := start; l.Rate > 0 && !stopped.Load(); due = due.Add(time.Second / time.Duration(l.Rate)) {
			time.Sleep(time.Until(due))
			wg.Go(request) // Stops within requestTimeout.
		}
	})
	return func() tally {
		stopped.Store(true)
		wg.Wait()
		t.Took = time.Since(start)
		return t
	}
}
