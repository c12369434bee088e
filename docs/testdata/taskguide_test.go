package snippet

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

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
