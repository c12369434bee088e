package httpproxy

import (
	"cmp"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
)

// isUnsendable reports whether a transport has refused the request itself, so that no other attempt
// can succeed. net/http has no types for these errors.
func isUnsendable(err error) bool {
	return slices.ContainsFunc([]string{
		"net/http: invalid ", "net/http: can't write control character", "http: invalid Host header", "idna: ",
		"invalid Trailer key", "http2: invalid ", "request header list larger",
	}, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// namesAuthority reports whether the request line of r has a host and port in place of a path.
func namesAuthority(r *http.Request) bool { return r.Method == http.MethodConnect && r.URL.Path == "" }

// requestURI returns what a transport writes into the request line of r.
func requestURI(r *http.Request) string {
	if namesAuthority(r) {
		return cmp.Or(r.Host, r.URL.Host)
	}
	return r.URL.RequestURI()
}

// rewrite builds the outgoing request for the target node. The X-Forwarded headers are for the
// middleware on that node, and for the handler if the node runs 0.1.0.
func rewrite(p *httputil.ProxyRequest, to *url.URL, body *heldBody) {
	out, in := p.Out, p.In
	out.URL.RawQuery = in.URL.RawQuery
	// Send the original URI. Middleware may have stripped a prefix, and will do so again on the
	// owner.
	if sent, err := url.ParseRequestURI(in.RequestURI); err == nil && !namesAuthority(in) {
		out.URL = sent
	}
	out.URL.Scheme, out.URL.Host = to.Scheme, to.Host
	// Older versions have no Expect header.
	out.Proto, out.ProtoMajor, out.ProtoMinor = "HTTP/1.1", 1, 1
	if before := in.Header["X-Forwarded-For"]; before != nil {
		out.Header["X-Forwarded-For"] = before
	}
	p.SetXForwarded()
	for _, h := range []string{"Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if before := in.Header[h]; before != nil { // The values from an upstream proxy take precedence.
			out.Header[h] = before
		}
	}
	// Middleware on this node compresses the response, so middleware on the owner must not.
	out.Header.Set("Accept-Encoding", "identity")
	out.Header.Set("Expect", "100-continue")
	body.ReadCloser = out.Body
	if out.Body == nil {
		body.ReadCloser, body.empty = http.NoBody, true
		body.ended.Store(true)
		out.ContentLength = -1
	}
	if out.ContentLength < 0 {
		// Set this even for a GET, whose body the transport would otherwise read before the owner
		// asks for it.
		out.TransferEncoding = []string{"chunked"}
	}
	out.Body = body
	out.Trailer = in.Trailer // The values are filled in once the body has been read.
}
