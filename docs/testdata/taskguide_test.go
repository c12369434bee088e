package snippet

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/task"
)

// The whole service copies its tenants, checks the API key, and ends a stream when it stops.
func TestService(t *testing.T) {
	t.Setenv("API_KEY", "secret")
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	address, result := make(chan string, 1), make(chan error, 1)
	go func() { // Stops with ctx.
		defer close(address)
		args := strings.Fields("--dev --shards 2 --http 127.0.0.1:0 --listen 127.0.0.1:0")
		result <- app.Run(ctx, args, nil, func(ctx context.Context, a *app.App) error {
			tenants, err := task.Open[Tenant](ctx, a.Node, "tenants", nil)
			if err != nil {
				return err
			}
			copyTenants(a, tenants, func(context.Context) (map[string]Tenant, error) {
				return map[string]Tenant{"acme": {Price: 5}}, nil
			})
			address <- a.Addr().String()
			return setUp(ctx, a)
		})
	}()
	url := "http://" + <-address + "/tenants/acme/stream"
	get := func(key string) *http.Response {
		request, _ := http.NewRequest(http.MethodGet, url, nil)
		request.Header.Set("API-Key", key)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { response.Body.Close() })
		return response
	}
	if got := get("wrong").StatusCode; got != http.StatusUnauthorized {
		t.Errorf("with a wrong key: got status %d, want 401", got)
	}
	response := get("secret")
	for tick := time.Tick(50 * time.Millisecond); response.StatusCode == http.StatusNotFound; <-tick {
		response = get("secret")
	}
	stream := bufio.NewReader(response.Body)
	for line := ""; !strings.HasPrefix(line, "data: ") || line == "data: 0\n"; {
		var err error
		line, err = stream.ReadString('\n')
		if err != nil {
			t.Fatalf("got %s and %v, want a stream with a growing total", response.Status, err)
		}
	}
	stop()
	if _, err := io.ReadAll(stream); err != nil {
		t.Errorf("the stream broke: %v", err)
	}
	if err := <-result; err != nil {
		t.Error(err)
	}
}

// A memoryTable is an eventTable. The endpoint of the tenant "dead" refuses all events.
type memoryTable struct {
	delivered chan string

	mu     sync.Mutex // guards events
	events map[string][]string
}

func (m *memoryTable) Insert(_ context.Context, tenant string, body io.Reader) error {
	event, err := io.ReadAll(body)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.events[tenant] = append(m.events[tenant], string(event))
	return err
}

func (m *memoryTable) AllTenants(context.Context) (map[string]struct{}, error) {
	return map[string]struct{}{"acme": {}, "dead": {}}, nil
}

func (m *memoryTable) TenantsWithEvents(context.Context) (tenants []string, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for tenant, events := range m.events {
		if len(events) > 0 {
			tenants = append(tenants, tenant)
		}
	}
	return tenants, nil
}

func (m *memoryTable) DeliverNext(_ context.Context, tenant string, _ node.Token) (found bool, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case len(m.events[tenant]) == 0:
		return false, nil
	case tenant == "dead":
		return true, errors.New("connection refused")
	}
	m.delivered <- m.events[tenant][0]
	m.events[tenant] = m.events[tenant][1:]
	return true, nil
}

// The dispatcher delivers events in order beside a dead endpoint, and also an event without a wake-up. If the events
// had to wait for its loop, the test would run out of time.
func TestDispatcher(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	table := &memoryTable{delivered: make(chan string, 2), events: map[string][]string{}}
	address, result := make(chan string, 1), make(chan error, 1)
	go func() { // Stops with ctx.
		defer close(address)
		args := strings.Fields("--dev --shards 2 --http 127.0.0.1:0 --listen 127.0.0.1:0")
		result <- app.Run(ctx, args, nil, func(ctx context.Context, a *app.App) error {
			address <- a.Addr().String()
			return setUpDispatcher(ctx, a, table)
		})
	}()
	url := "http://" + <-address + "/events/"
	post := func(tenant, event string) {
		response, err := http.Post(url+tenant, "text/plain", strings.NewReader(event))
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("got %v, %v, want status 200", response, err)
		}
		response.Body.Close()
	}
	wantDelivered := func(want string) {
		select {
		case got := <-table.delivered:
			if got != want {
				t.Fatalf("got the event %q, want %q", got, want)
			}
		case <-ctx.Done():
			t.Fatalf("the event %q still waits", want)
		}
	}
	post("dead", "refused")
	for range 10 {
		post("acme", "first")
		post("acme", "second")
		wantDelivered("first")
		wantDelivered("second")
	}
	time.Sleep(time.Second) // The task has had its last call.
	table.Insert(ctx, "acme", strings.NewReader("missed"))
	wantDelivered("missed")
	stop()
	<-result
}
