//go:build integration

package ownership_test

import (
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// rewriting is a transport that changes each request.
type rewriting struct {
	http.RoundTripper
	change func(*http.Request)
}

func (t rewriting) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	t.change(r)
	return t.RoundTripper.RoundTrip(r)
}

// A hopCase is a request from a client through node 1 to node 0, whose server takes 8 KiB of headers.
type hopCase struct {
	client, transport func(*http.Request)
	preset            int    // bytes of a response header that middleware sets on node 1
	want              string // prefix of the status and the URI that the handler saw
	needsOpenNode     bool
}

func (x hopCase) run(t *testing.T, nodes []*node.Node, w *web, name string) {
	var transport http.RoundTripper = w.transport()
	if x.transport != nil {
		transport = rewriting{transport, x.transport}
	}
	forward := func(i int) http.Handler {
		return nodes[i].Forward(func(*http.Request) string { return "k" }, &node.ForwardOptions{Transport: transport},
			http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.RemoteAddr != outsider || strings.Contains(fmt.Sprint(r.Header), "Oarlock") {
					t.Errorf("%s: the handler got %s and %.99v, want the client's request", name, r.RemoteAddr, r.Header)
				}
				fmt.Fprint(w, r.RequestURI)
			}))
	}
	owner, first := &http.Server{Handler: forward(0), MaxHeaderBytes: 8 << 10}, forward(1)
	go owner.Serve(w.Listen(hostOf(0))) // Stops with Close.
	defer owner.Close()
	defer w.serve(edge+1, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Policy", strings.Repeat("p", x.preset))
		first.ServeHTTP(w, r)
	}), func(conn net.Conn) net.Conn { return outsiderConn{conn} })()

	began := time.Now()
	res, err := w.edgeRequest(1, nil, nil, func(r *http.Request) {
		if x.client != nil {
			x.client(r)
		}
	})
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	got, preset := fmt.Sprintf("%d %s", res.StatusCode, body), len(res.Header.Get("Policy"))
	if took := time.Since(began); !strings.HasPrefix(got, x.want) || preset != x.preset || took > time.Second {
		t.Errorf("%s: got %q and a header of %d bytes after %v, want %q and %d at once", name, got, preset, took, x.want, x.preset)
	}
}

// Neither the signature nor its size keeps a request from the owner, and a request that cannot be
// sent fails at once. Most of that also holds for a closed node, which answers no RPC.
func TestNode_Forward_UnusualHops(t *testing.T) {
	connect := func(to string) func(*http.Request) {
		return func(r *http.Request) {
			r.Method, r.Host, r.URL = http.MethodConnect, to, &url.URL{Scheme: "http", Host: r.URL.Host}
		}
	}
	header := func(name, value string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set(name, value) }
	}
	upgrade := func(r *http.Request) { r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"café"}} }
	cases := map[string]hopCase{
		"a path prefix":         {transport: func(r *http.Request) { r.URL.Path = "/mesh" + r.URL.Path }, want: "200 /mesh/p/"},
		"a random query":        {transport: func(r *http.Request) { r.URL.RawQuery = "n=" + rand.Text() }, want: "200 /p/?n=", needsOpenNode: true},
		"CONNECT to an address": {client: connect("127.0.0.1:443"), want: "200 127.0.0.1:443"},
		"CONNECT to a name":     {client: connect("localhost:443"), want: "200 localhost:443"},
		"a large response":      {client: header("Cookie", strings.Repeat("c", 7000)), preset: 4 << 10, want: "200"},
		"a large hop-by-hop":    {client: header("Proxy-Authorization", strings.Repeat("a", 10_000)), want: "200", needsOpenNode: true},
		"a client's ticket":     {client: header("Oarlock-Ticket", "x"), want: "200"},
		"a bad upgrade":         {client: upgrade, want: "400"},
		"a bad header value":    {transport: header("User", "a\nb"), want: "400"},
		"a bad header name":     {transport: header("a b", "c"), want: "400"},
		"a bad trailer":         {transport: func(r *http.Request) { r.Trailer = http.Header{"a b": nil} }, want: "400"},
		"a bad query":           {transport: func(r *http.Request) { r.URL.RawQuery = "\x01" }, want: "400"},
	}
	harness.Run(t, 2, &nodetest.Options{Config: tagged, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		w, nodes := newWeb(t, c, http.NotFound), []*node.Node{c.Node(0), c.Node(1)}
		for name, x := range cases {
			x.run(t, nodes, w, name)
		}
		c.Shutdown(1)
		for name, x := range cases {
			if !x.needsOpenNode {
				x.run(t, nodes, w, name+" through a closed node")
			}
		}
	})
}
