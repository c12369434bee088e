package service

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
)

// A service that waits for a seed says that Config.Discover fails, but not with which error.
func TestOpening_HidesErrorOfDiscover(t *testing.T) {
	discover := func(context.Context) ([]string, error) { return nil, errors.New("wrong password") }
	_, err := machine{}.sourceAddresses(t.Context(), node.Config{Discover: discover})
	var routes opening
	routes.noteSeedWait(err)
	for _, path := range []string{"/readyz", "/v1/status"} {
		w := httptest.NewRecorder()
		routes.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if got, want := w.Body.String(), "the function failed with (hidden)"; !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
