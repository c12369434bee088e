package browsertest

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// An operator signs in behind a proxy with Basic authentication, and the page keeps itself fresh.
func TestDashboard_BasicProxy(t *testing.T) {
	c := patientConfig(1)
	c.Name, c.Bind, c.Dir, c.Bootstrap, c.Replicas = "app", "127.0.0.1:0", t.TempDir(), 1, 1
	n := open(t, c)
	check(n.Ready(t.Context()))
	_, target := serve(t, n)
	forward := httputil.NewSingleHostReverseProxy(must(url.Parse(target)))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "sesame" {
			w.Header().Set("WWW-Authenticate", `Basic realm="ops"`)
			http.Error(w, "the proxy needs a password", http.StatusUnauthorized)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)

	b := newBrowser(t)
	run(b, chromedp.Navigate(strings.Replace(proxy.URL, "//", "//ops:sesame@", 1)+"/ui/keys"))
	b.enter("#token", token)
	b.awaitText("There is no such key.")
	must(n.ShardAt(1).Put(t.Context(), "written-later", nil, nil))
	b.awaitText("written-later")
	b.open(proxy.URL + "/ui/delete-record?key=written-later") // The browser still knows the password.
	b.press("#confirm")
	b.awaitText(`The record "written-later" is deleted.`)
}
