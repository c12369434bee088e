package admin_test

import (
	"errors"
	"io"
	"net/http"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// A change has an unknown outcome unless the handler itself answered, or a gateway refused it.
func TestClient_GatewayAnswers(t *testing.T) {
	const noQuorum = `{"error":{"code":"no_quorum","message":"m"}}`
	current := http.Header{"Oarlock-Outcome": {"no_quorum"}}
	harness.InBubble(t, func(t *testing.T) {
		for _, c := range []struct {
			status  int
			header  http.Header
			body    string
			unknown bool
		}{
			{504, nil, `{"error":{"code":"GatewayTimeout","message":"m"}}`, true},
			{504, nil, `{"error":{"code":"timeout","message":"m"}}`, true},
			{503, nil, `{"error":{"code":"timeout","message":"m"}}`, true},
			{500, nil, `{"error":{"code":"internal","message":"m"}}`, true},
			{502, nil, `{"error":{"code":"conflict","message":"m"}}`, true},
			{408, nil, `{"error":{"code":"timeout","message":"m"}}`, true},
			{499, nil, ``, true},
			{202, nil, `{}`, true},
			{200, nil, `{"error":{"code":"timeout"}}`, true},
			{200, nil, `{"status":"queued"}`, true},
			{503, http.Header{"Oarlock-Outcome": {"ok"}}, noQuorum, true},
			{503, current, noQuorum, false},
			{503, nil, noQuorum, true},
			{401, nil, `{"message":"who are you?"}`, false},
			{404, nil, ``, false},
		} {
			web := listen(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				for name, values := range c.header {
					w.Header()[name] = values
				}
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(c.status)
				io.WriteString(w, c.body)
			}))
			_, err := (&admin.Client{URL: "http://app.test", HTTP: web}).Put(t.Context(), admin.Where{}, "k", nil, nil)
			if err == nil || errors.Is(err, node.ErrUnknown) != c.unknown || errors.Is(err, node.ErrConflict) {
				t.Errorf("%d %s with %.30v: got %v, want an error with unknown outcome = %v", c.status, c.body, c.header, err, c.unknown)
			}
		}
	})
}
