package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Only the status 200 of the right route passes, and no token is read or sent.
func TestProbe(t *testing.T) {
	t.Setenv("OARLOCK_TOKEN", "the-token-of-the-cluster")
	t.Setenv("OARLOCK_TOKEN_FILE", "absent")
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "" {
			t.Errorf("got the credentials %q, want none", got)
		}
		switch r.URL.Path {
		case "/livez", "/ops/startupz":
		case "/readyz":
			http.Error(w, "no cluster\x1b[31m", http.StatusServiceUnavailable)
		case "/moved/livez":
			http.Redirect(w, r, "/livez", http.StatusFound)
		case "/hung/livez":
			<-r.Context().Done()
		default:
			http.NotFound(w, r)
		}
	}))
	defer s.Close()
	for _, tt := range []struct {
		args, url string
		wantCode  int
		want      string
	}{
		{"live", s.URL, ExitOK, "passes"},
		{"live", s.Listener.Addr().String(), ExitOK, "passes"},
		{"started", s.URL + "/ops/", ExitOK, "passes"},
		{"ready", s.URL, ExitError, "no cluster"},
		{"started", s.URL, ExitError, "404"},
		{"live", s.URL + "/moved", ExitError, "302"},
		{"live --timeout 50ms", s.URL + "/hung", ExitError, "no answer"},
		{"live", s.URL + "," + s.URL, ExitError, "one process"},
		{"live", "ftp://host", ExitError, "not valid"},
		{"alive", s.URL, ExitError, "live, ready or started"},
		{"", s.URL, ExitError, "1 arg"},
	} {
		out, code := execute(t, tt.url, strings.Fields("probe "+tt.args)...)
		if code != tt.wantCode || !strings.Contains(out, tt.want) || strings.ContainsAny(out, "\x1b") || strings.Contains(out, "Warning") {
			t.Errorf("probe %s at %s: got exit code %d and %q, want %d and %q", tt.args, tt.url, code, out, tt.wantCode, tt.want)
		}
	}
}

// The command finds the process that has its variables, although OARLOCK_URL names other nodes, and although
// the process's certificate is not for loopback.
func TestProbe_LocalProcess(t *testing.T) {
	for certificate, newServer := range map[string]func(http.Handler) *httptest.Server{"": httptest.NewServer, "cert.pem": httptest.NewTLSServer} {
		s := newServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		defer s.Close()
		t.Setenv("OARLOCK_LISTEN", strings.TrimPrefix(s.Listener.Addr().String(), "127.0.0.1"))
		t.Setenv("OARLOCK_LISTEN_CERT_FILE", certificate)
		t.Setenv("OARLOCK_URL", "127.0.0.1:1,127.0.0.1:2")
		var out bytes.Buffer
		cmd := New(nil)
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		cmd.SetArgs([]string{"probe", "live"})
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			t.Errorf("with the certificate %q: got %v, want success", certificate, err)
		}
	}
}
