//go:build unix

package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
)

const (
	callInterval   = 20 * time.Millisecond // between two calls of one caller
	reportInterval = 50 * time.Millisecond
)

// A tally is what the client has seen so far.
type tally struct {
	Listed    []string       // the addresses in the live list now
	Answers   map[string]int // successful calls, by the address of the instance
	Calls     int
	Failed    int
	LastError string
}

// runClient calls the service until ctx ends, and reports its tally at intervals. The calls are
// POSTs, which net/http does not repeat, and the client does not retry them either.
func runClient(ctx context.Context, n *node.Node, s settings, tell func(report)) error {
	tell(report{Addr: n.Addr()})
	client, list, err := connect(ctx, n)
	if err != nil {
		return err
	}
	defer list.Close()
	for changed := list.Changed(); len(list.Instances()) == 0; changed = list.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}

	var mu sync.Mutex // guards t
	t := tally{Answers: map[string]int{}}
	var callers sync.WaitGroup
	defer callers.Wait()
	for range s.callers {
		callers.Go(func() { // stops with ctx
			every(ctx, callInterval, func() {
				addr, err := order(ctx, client)
				mu.Lock()
				defer mu.Unlock()
				if t.Calls++; err != nil {
					t.Failed, t.LastError = t.Failed+1, err.Error()
				} else {
					t.Answers[addr]++
				}
			})
		})
	}
	every(ctx, reportInterval, func() {
		mu.Lock()
		defer mu.Unlock()
		t.Listed = nil
		for _, instance := range list.Instances() {
			t.Listed = append(t.Listed, instance.Addr)
		}
		tell(report{Addr: n.Addr(), Load: &t})
	})
	return nil
}

// order makes one call and returns the address of the instance that answered.
func order(ctx context.Context, client *http.Client) (addr string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://orders/orders", strings.NewReader("1 oar"))
	if err != nil {
		return "", err
	}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", errors.New(resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.Request.URL.Host, err
}

func every(ctx context.Context, interval time.Duration, f func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			f()
		case <-ctx.Done():
			return
		}
	}
}
