package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"
)

// A put without a shard writes only if no other shard can have the key, or if its token may not search.
func TestPut_IncompleteSearch(t *testing.T) {
	type answer struct {
		status int
		body   string
	}
	failure := func(status int, code string) answer {
		return answer{status, `{"error":{"code":"` + code + `","message":"m"}}`}
	}
	slow := answer{http.StatusOK, `{"unavailable":[3]}`}
	for name, c := range map[string]struct {
		search, shard3 answer
		want           string
		wantWrite      bool
	}{
		"SlowShardLacksKey": {slow, failure(http.StatusNotFound, "not_found"), "Wrote", true},
		"SlowShardHasKey":   {slow, answer{http.StatusOK, `{"shard":3}`}, "in shard 3", false},
		"StoppedShard":      {slow, failure(http.StatusServiceUnavailable, "no_quorum"), "cannot tell whether shard 3", false},
		"TokenOnlyWrites":   {failure(http.StatusForbidden, "forbidden"), answer{}, "Wrote", true},
	} {
		t.Run(name, func(t *testing.T) {
			var wrote atomic.Bool
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				a := failure(http.StatusNotFound, "not_found")
				switch {
				case r.Method == http.MethodPut:
					wrote.Store(true)
					a = answer{http.StatusOK, `{}`}
				case path.Base(r.URL.Path) == "find-records":
					a = c.search
				case r.URL.Query().Get("shard") == "3":
					a = c.shard3
				}
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(a.status)
				w.Write([]byte(a.body))
			}))
			defer server.Close()
			var out bytes.Buffer
			cmd := New(nil)
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			cmd.SetArgs([]string{"put", "k", "v", "--url", server.URL})
			err := cmd.Execute()
			if wrote.Load() != c.wantWrite || (err == nil) != c.wantWrite || !strings.Contains(out.String(), c.want) {
				t.Errorf("got %q, %v and a write: %t; want %q and a write: %t", &out, err, wrote.Load(), c.want, c.wantWrite)
			}
		})
	}
}
