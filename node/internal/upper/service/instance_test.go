package service_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/upper/service"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A service that waits for a cluster says that Config.Discover fails, but not with which error.
func TestInstance_ServeReady_HidesErrorOfDiscover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		n := c.Node(c.Add(func(c *node.Config) {
			c.Join = nil
			c.Discover = func(context.Context) ([]string, error) { return nil, errors.New("wrong password") }
		}))
		time.Sleep(10 * time.Second)
		w := httptest.NewRecorder()
		service.NewInstance(t.Context(), n, service.Options{}).ServeReady(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
		if got, want := w.Body.String(), "the function failed with (hidden)"; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
