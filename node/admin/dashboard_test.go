package admin_test

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A browser reaches the dashboard and signs in, however the handler is mounted. Its cookie is of no
// use to the API.
func TestDashboard_Prefixes(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		h := admin.Handler(c.Node(0), &admin.Options{Authorize: tokens()})
		mux := http.NewServeMux()
		mux.Handle("/", h)
		mux.Handle("/api/v1/", h)
		mux.Handle("/stripped/", http.StripPrefix("/stripped", h))
		mux.Handle("/slash/", http.StripPrefix("/slash/", h))
		mux.Handle("/bare", http.StripPrefix("/bare", h))
		browser := listen(t, mux)
		for _, prefix := range []string{"", "/api/v1", "/stripped", "/slash", "/bare"} {
			browser.Jar = must(cookiejar.New(nil))
			base := "http://app.test" + prefix
			visit := func(path string, form url.Values, status int, part string) {
				t.Helper()
				send := browser.Get
				if form != nil {
					send = func(to string) (*http.Response, error) { return browser.PostForm(to, form) }
				}
				resp, err := send(base + path)
				check(err)
				defer resp.Body.Close()
				body := string(must(io.ReadAll(resp.Body)))
				if resp.StatusCode != status || !strings.Contains(body, part) || !strings.HasPrefix(resp.Request.URL.Path, prefix) {
					t.Errorf("%s: got %d from %v: %s\nwant %d with %q", base+path, resp.StatusCode, resp.Request.URL, body, status, part)
				}
			}
			visit("", nil, 401, "Access token")
			visit("/ui/sign-in", url.Values{"token": {"wrong"}}, 401, "not valid")
			visit("/ui/sign-in?next=//other.test", url.Values{"token": {rootToken}}, 200, "Shards by node")
			visit("/ui?utm_source=chat", nil, 200, "Shards by node")
			visit("/ui/style.css", nil, 200, "color-scheme")
			visit("/v1/status", nil, 401, "unauthenticated")
			visit("/ui/sign-out", url.Values{}, 401, "Access token")
			must((&admin.Client{URL: base, Token: rootToken, HTTP: browser}).Status(t.Context()))
		}
	})
}

// The editor keeps a record's TTL and line breaks, and overwrites no concurrent change.
func TestDashboard_EditRecord(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s, shard, ctx := serve(t, c.Node(0), tokens()), c.Node(0).ShardAt(1), t.Context()
		must(shard.Put(ctx, "k", []byte("\nold"), &node.PutOptions{TTL: time.Hour}))
		save := "POST ui/" + attribute(s.want("GET ui/record?key=k&shard=", "", 200, ">\n\nold</textarea>").body, "action", "put-record")
		s.want(save, "value=a%0D%0Ab", 303, "")
		s.want(save, "value=my+edit", 409, "my edit")
		if got := must(shard.Get(ctx, "k")); string(got.Value) != "a\nb" || got.TTL != time.Hour {
			t.Errorf("got %q with a TTL of %v, want the first edit with the old TTL", got.Value, got.TTL)
		}
		create := attribute(s.want("GET ui/record?key=new", "", 200, "Create").body, "action", "put-record")
		s.want("POST ui/"+create, "value=", 303, "")
		s.want("GET ui/delete-record?key=new", "", 200, "Delete record?")
		must(shard.Get(ctx, "new"))

		must(shard.Put(ctx, "crlf", []byte("a\r\n"), nil))
		if body := s.want("GET ui/record?key=crlf", "", 200, `a\r\n`).body; strings.Contains(body, "<textarea") {
			t.Error("the page offers to edit a value that a text field would change")
		}
	})
}

// A node without a cluster serves every page, and says what is wrong.
func TestDashboard_NoCluster(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 1, &nodetest.Options{Bootstrap: 3, Replicas: 3})
		s := serve(t, c.Node(0), tokens())
		s.want("GET ui/overview", "", 200, "does not belong to a cluster yet")
		s.want("GET ui/shards", "", 200, "not known")
		s.want("GET ui/locks", "", 503, "does not belong to a cluster yet")
		s.want("GET v1/status", "", 200, `"verdict":"unavailable"`)
	})
}

// Signing in leads back to the link that was opened, even after a wrong token, but never to another site.
func TestDashboard_SignInKeepsLink(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		for _, address := range []string{"record?key=a%FF%26b+c&shard=1", "force-release?name=l&shard=1&token=5", "timeline"} {
			form := attribute(s.request("", "GET ui/"+address, "").body, "action", "sign-in")
			form = attribute(s.request("", "POST ui/"+form, "token=wrong").body, "action", "sign-in")
			if got := s.request("", "POST ui/"+form, "token="+rootToken).header.Get("Location"); got != address {
				t.Errorf("got the address %q after signing in, want %q", got, address)
			}
		}
		for next, want := range map[string]string{
			"//other.test/keys": "overview", "https://other.test": "overview", `\\other.test`: "overview", "keys?%zz": "overview",
			"keys?done=delete-record": "keys", "keys?a=\r\nb": "keys?a=%0D%0Ab",
		} {
			if got := s.request("", "POST ui/sign-in?next="+url.QueryEscape(next), "token="+rootToken).header.Get("Location"); got != want {
				t.Errorf("next = %q: got the address %q, want %q", next, got, want)
			}
		}
	})
}
