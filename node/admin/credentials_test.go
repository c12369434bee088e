package admin_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Neither a client nor its errors print a token or a password.
func TestClient_PrintsNoCredential(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		web := listen(t, http.NotFoundHandler())
		for _, url := range []string{
			"http://app.test", "http://u:hunter2@app.test", "http://app.test/#token=hunter2", "http://app.test/?key=hunter2",
			"u:hunter2@app.test", "http://u:hunter2/#%@app.test", "http://hunter2@down.app.test",
			"http://app.test\rSECRET=hunter2", "http://u:hunter2\r@app.test", "\nSECRET=hunter2",
		} {
			client := admin.Client{URL: url, Token: "hunter2", HTTP: web}
			_, err := client.Status(t.Context())
			var out strings.Builder
			fmt.Fprintln(&out, err)
			for _, v := range []any{client, &client} {
				for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%d"} {
					fmt.Fprintf(&out, verb+"\n", v)
				}
				slog.New(slog.NewJSONHandler(&out, nil)).Info("", "client", v)
				slog.New(slog.NewTextHandler(&out, nil)).Info("", "client", v)
			}
			if got := out.String(); strings.Contains(got, "hunter2") || !strings.Contains(got, "URL") {
				t.Errorf("%s: want the fields without the credential, got:\n%.300s", url, got)
			}
		}
	})
}

// A proxy may use the Authorization header for itself, and pass it on.
func TestHandler_BehindAuthenticatingProxy(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		const basic = "Basic dTpw"
		s := serve(t, c.Node(0), tokens())
		for _, proxy := range []string{basic, "Negotiate abcd", "Bearer the-token-of-the-proxy"} {
			if r := s.request("", "POST ui/sign-in", "token=wrong", "Authorization", proxy); r.status != 401 {
				t.Errorf("%s with a wrong token: got status %d, want 401", proxy, r.status)
			}
			r := s.request("", "POST ui/sign-in", "token="+rootToken, "Authorization", proxy)
			cookie, _, _ := strings.Cut(r.header.Get("Set-Cookie"), ";")
			harness.MustPut(t, c.Node(0).Shard("k"), "k", "v")
			for request, want := range map[string]int{"GET ui/keys": 200, "POST ui/delete-record?key=k": 303, "GET v1/status": 401} {
				if got := s.request("", request, "", "Authorization", proxy, "Cookie", cookie).status; got != want {
					t.Errorf("%s with %s: got status %d, want %d", request, proxy, got, want)
				}
			}
		}

		// This Authorizer leaves it to the proxy to verify bearer tokens.
		trusting := serve(t, c.Node(0), func(r *http.Request) (admin.Access, error) {
			if r.Header.Get("Authorization") != "Bearer root" {
				return admin.Access{}, admin.ErrUnauthenticated
			}
			return admin.Access{Permissions: admin.AllPermissions()}, nil
		})
		for _, x := range [][2]string{{"guest", "GET ui/keys"}, {"guest", "GET v1/status"}, {"", "GET v1/status"}} {
			if got := trusting.request(x[0], x[1], "", "Oarlock-Token", "root", "Cookie", "oarlock_token=cm9vdA").status; got != 401 {
				t.Errorf("%s as %q with an unverified token: got status %d, want 401", x[1], x[0], got)
			}
		}

		public := serve(t, c.Node(0), admin.BearerTokens(map[string]admin.Access{"": {Permissions: []admin.Permission{admin.PermStatus}}}))
		if got := public.request("", "GET v1/status", "", "Authorization", basic).status; got != 200 {
			t.Errorf("without a token: got status %d, want 200", got)
		}

		h := admin.Handler(c.Node(0), &admin.Options{Authorize: tokens(), Audit: slog.New(slog.DiscardHandler)})
		web := listen(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != basic {
				w.Header().Set("WWW-Authenticate", `Basic realm="ops"`)
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			h.ServeHTTP(w, r)
		}))
		client := &admin.Client{URL: "http://u:p@app.test", Token: rootToken, HTTP: web}
		if _, err := client.Put(t.Context(), admin.Where{}, "k", []byte("v"), nil); err != nil {
			t.Fatalf("a client with a password and a token: %v", err)
		}
		if got := must(s.Get(t.Context(), admin.Where{}, "k")); *got.Value != "v" || got.Version != 1 {
			t.Errorf("got %+v, want the value written once", got)
		}
	})
}

// A token may be the contents of a text file.
func TestBearerTokens_FromFiles(t *testing.T) {
	utf16 := "\xff\xfe" + strings.Join(strings.Split(rootToken+"\r\n", ""), "\x00") + "\x00"
	request := &http.Request{Header: http.Header{"Authorization": {"Bearer " + rootToken}}}
	for _, file := range []string{rootToken + "\n", "\ufeff " + rootToken + "\r\n", utf16} {
		if got, err := admin.BearerTokens(map[string]admin.Access{file: {User: "root"}})(request); err != nil || got.User != "root" {
			t.Errorf("%q: got %+v, %v; want root", file, got, err)
		}
	}
	for _, bad := range []map[string]admin.Access{
		{"\n": {Permissions: []admin.Permission{admin.PermRead}}},
		{rootToken: {User: "a"}, rootToken + "\n": {User: "b"}},
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%q: got no panic", bad)
				}
			}()
			admin.BearerTokens(bad)
		}()
	}
}
