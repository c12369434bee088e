package admin_test

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func TestMain(m *testing.M) { harness.Main(m) }

const rootToken = "the-token-of-root"

// tokenFor returns the token that has only the permission p.
func tokenFor(p admin.Permission) string { return "the-token-with-only-" + string(p) }

// tokenWithout returns the token that has every permission but p.
func tokenWithout(p admin.Permission) string { return "the-token-without-" + string(p) }

func tokens() admin.Authorizer {
	all := map[string]admin.Access{rootToken: {User: "root", Permissions: admin.AllPermissions()}}
	for i, p := range admin.AllPermissions() {
		all[tokenFor(p)] = admin.Access{User: "only-" + string(p), Permissions: []admin.Permission{p}}
		all[tokenWithout(p)] = admin.Access{Permissions: append(admin.AllPermissions()[:i], admin.AllPermissions()[i+1:]...)}
	}
	return admin.BearerTokens(all)
}

// A site serves a handler in virtual time. Its Client has every permission.
type site struct {
	*admin.Client
	t     *testing.T
	audit *harness.Log
	// receipts is the cookie without which a page shows no message about an action.
	receipts *http.Cookie
}

func serve(t *testing.T, n *node.Node, authorize admin.Authorizer) *site {
	audit := &harness.Log{}
	h := admin.Handler(n, &admin.Options{
		Authorize: authorize, Audit: slog.New(slog.NewTextHandler(audit, nil)), TrustedOrigins: []string{"https://ops.test"},
	})
	return &site{Client: &admin.Client{URL: "http://app.test/ops/admin", Token: rootToken, HTTP: listen(t, h)}, t: t, audit: audit}
}

// listen serves h as http://app.test, and returns a client for it.
func listen(t *testing.T, h http.Handler) *http.Client {
	var web nodetest.Web
	server := &http.Server{Handler: h}
	go server.Serve(web.Listen("app.test:80")) // stops at Close
	transport := &http.Transport{DialContext: web.DialContext}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		server.Close()
	})
	return &http.Client{Transport: transport}
}

type response struct {
	status int
	header http.Header
	body   string
}

func (s *site) newRequest(token, request, body string) *http.Request {
	method, path, _ := strings.Cut(request, " ")
	req := must(http.NewRequestWithContext(s.t.Context(), method, s.URL+"/"+path, strings.NewReader(body)))
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return req
}

// request sends "METHOD path" with pairs of header names and values, and follows no redirect. It
// does not read a stream.
func (s *site) request(token, request, body string, header ...string) response {
	s.t.Helper()
	req := s.newRequest(token, request, body)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	if s.receipts != nil {
		req.AddCookie(s.receipts)
	}
	resp, err := s.HTTP.Transport.RoundTrip(req)
	if err != nil {
		s.t.Fatalf("%s: %v", request, err)
	}
	defer resp.Body.Close()
	for _, cookie := range resp.Cookies() {
		if cookie.Name == "oarlock_receipts" {
			s.receipts = cookie
		}
	}
	r := response{status: resp.StatusCode, header: resp.Header}
	if resp.Header.Get("Content-Type") != "application/x-ndjson" {
		r.body = string(must(io.ReadAll(resp.Body)))
	}
	return r
}

// want checks the status of a request with every permission, and a part of the answer.
func (s *site) want(request, body string, status int, part string) response {
	s.t.Helper()
	r := s.request(rootToken, request, body)
	if r.status != status || !strings.Contains(r.body, part) {
		s.t.Errorf("%.100s: got %d %.3000s, want %d with %q", request, r.status, r.body, status, part)
	}
	return r
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
