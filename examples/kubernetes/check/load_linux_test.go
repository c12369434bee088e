//go:build integration

package check

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	clients = 8
	tenants = 96 // enough to use every shard
)

// A load sends requests to the Service, and never repeats a request. Each tenant has a counter that
// only one client raises, so an answer that does not exceed the previous answer shows a lost write.
type load struct {
	k       *kubelet
	counted [tenants]int // the last acknowledged value of each counter
}

// A tally describes the requests of one client, or of all.
type tally struct {
	requests int
	slowest  time.Duration
	failures []string
}

// newLoad creates the tenants.
func newLoad(t *testing.T, k *kubelet) *load {
	l := &load{k: k}
	l.awaitService(t)
	for tenant := range tenants {
		must(t, l.put(l.client(false), tenant))
	}
	return l
}

func (l *load) client(keepAlive bool) *http.Client {
	return &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DialContext: l.k.dial, DisableKeepAlives: !keepAlive}}
}

// awaitService waits until the Service leads to a pod.
func (l *load) awaitService(t *testing.T) {
	await(t, "the Service has a pod", func() error {
		conn, err := l.k.dial(t.Context(), "tcp", "app:80")
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// during sends requests while operate runs. Half of the clients keep their connections open.
func (l *load) during(t *testing.T, operate func()) (total tally) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var tallies [clients]tally
	for i := range clients {
		running.Go(func() { tallies[i] = l.runClient(ctx, t, i) }) // stops with ctx
	}
	operate()
	cancel()
	running.Wait()
	for _, x := range tallies {
		total = tally{total.requests + x.requests, max(total.slowest, x.slowest), append(total.failures, x.failures...)}
	}
	t.Logf("%d requests, %d failed, the slowest took %v", total.requests, len(total.failures), total.slowest.Round(time.Millisecond))
	return total
}

func (l *load) runClient(ctx context.Context, t *testing.T, i int) (x tally) {
	client := l.client(i%2 == 0)
	defer client.CloseIdleConnections()
	for tenant := i; sleep(ctx, 200*time.Millisecond); tenant = (tenant + clients) % tenants {
		began := time.Now()
		var err error
		if x.requests%5 == 0 { // This request is not forwarded. Its tenant has no counter.
			err = l.put(client, tenants+i)
		} else {
			err = l.count(t, client, tenant)
		}
		x.requests++
		x.slowest = max(x.slowest, time.Since(began))
		if err != nil {
			x.failures = append(x.failures, fmt.Sprintf("%s, client %d, after %v: %v", began.UTC().Format(time.StampMilli), i, time.Since(began), err))
		}
	}
	return x
}

// verify checks that every tenant still runs, and has all acknowledged writes.
func (l *load) verify(t *testing.T) {
	for tenant := range tenants {
		must(t, l.count(t, l.client(false), tenant))
	}
}

func (l *load) put(client *http.Client, tenant int) error {
	body := fmt.Sprintf(`{"plan": "%d"}`, time.Now().UnixNano())
	request, err := http.NewRequest("PUT", fmt.Sprintf("http://app/tenants/%d", tenant), strings.NewReader(body))
	if err == nil {
		_, err = send(client, request)
	}
	return err
}

// count raises a tenant's counter. It fails the test if a write was lost.
func (l *load) count(t *testing.T, client *http.Client, tenant int) error {
	request, err := http.NewRequest("POST", fmt.Sprintf("http://app/tenants/%d/usage", tenant), nil)
	if err != nil {
		return err
	}
	body, err := send(client, request)
	if err != nil {
		return err
	}
	var got int
	if err := json.Unmarshal(body, &got); err != nil || got <= l.counted[tenant] {
		t.Errorf("tenant %d lost a write: got %q after %d", tenant, body, l.counted[tenant])
	}
	l.counted[tenant] = got
	return nil
}
