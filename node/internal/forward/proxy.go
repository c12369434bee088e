package forward

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/peer"
	"github.com/oarlock/oarlock/node/internal/syncx"
)

// target is where one attempt sends a request.
type target struct {
	cluster string
	shard   uint64
	node    string
}

// newTransport returns the default transport for forwarded requests.
func newTransport(rt *base.Runtime, dial func(ctx context.Context, network, addr string) (net.Conn, error)) *http.Transport {
	return &http.Transport{
		DialContext: dial,
		// A handshake continues even after its request is withdrawn.
		TLSHandshakeTimeout:   rt.AttemptTimeout(),
		DisableCompression:    true, // Bodies pass through unchanged.
		MaxIdleConnsPerHost:   64,
		IdleConnTimeout:       30 * time.Second,
		ExpectContinueTimeout: 2 * rt.Config.RequestTimeout,
	}
}

// address returns the URL at which a node serves HTTP.
func (f *Handler) address(node string) (*url.URL, error) {
	m, ok := f.peers.Gossip.Member(node)
	// Another service may have taken over the address of a node that is gone.
	if !ok || m.State > membership.Suspect {
		return nil, fmt.Errorf("node %s: %w", node, peer.ErrNoAddress)
	}
	return httpAddress(m.Tags[f.cfg.Tag], m.Addr)
}

// httpAddress parses the HTTP address tag of a node that peers reach at addr.
func httpAddress(tag, addr string) (*url.URL, error) {
	scheme, at, ok := strings.Cut(tag, "://")
	if !ok {
		scheme, at = "http", tag
	}
	at, _, _ = strings.Cut(at, "/")
	host, port, err := net.SplitHostPort(at)
	if err != nil && ok && at != "" {
		return &url.URL{Scheme: scheme, Host: at}, nil // The scheme implies the port.
	}
	if err != nil {
		return nil, fmt.Errorf("HTTP address %q: %w: give host:port, :port or a URL", tag, base.ErrInvalid)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		if host, _, err = net.SplitHostPort(addr); err != nil {
			return nil, fmt.Errorf("HTTP address %q: %w", tag, err)
		}
	}
	return &url.URL{Scheme: scheme, Host: net.JoinHostPort(host, port)}, nil
}

// forwardResult is the result of one attempt to forward a request. Either the client has its
// response, or the request did not run.
type forwardResult struct {
	answered bool
	hint     string // the node that may own the shard
}

// ownerGoneTimeout is how long gossip must report a node as failed before its response is
// abandoned.
const ownerGoneTimeout = 30 * time.Second

// awaitNodeGone waits until ctx ends or gossip has reported the node as failed for long enough, and
// returns true in the second case. A connection with unsent data to a machine that is gone can take
// a quarter of an hour to break.
func (f *Handler) awaitNodeGone(ctx context.Context, node string) bool {
	for lost := time.Duration(0); lost < ownerGoneTimeout; lost += time.Second {
		if !syncx.Sleep(ctx, time.Second) {
			return false
		}
		if m, ok := f.peers.Gossip.Member(node); !ok || m.State != membership.Failed {
			lost = 0
		}
	}
	return true
}

// forward sends the request to a node. The node must ask for the body within the given timeout and
// before ctx ends. After that it may take as long as it needs.
func (f *Handler) forward(ctx context.Context, w http.ResponseWriter, r *http.Request, t target, timeout time.Duration) (a forwardResult) {
	node := t.node
	to, err := f.address(node)
	if err != nil || node == f.rt.ID.Node {
		return forwardResult{}
	}
	sending, cancel := context.WithCancel(r.Context())
	defer cancel()
	ctx, end := context.WithTimeout(ctx, timeout)
	defer end()
	body := &heldBody{}
	defer context.AfterFunc(ctx, func() { // This runs once, unless the response arrives first.
		if body.withhold() || f.awaitNodeGone(sending, node) {
			cancel()
		}
	})()
	a.answered = true
	proxy := &httputil.ReverseProxy{
		Transport: f.cfg.Transport,
		ErrorLog:  f.proxyLog,
		Rewrite: func(p *httputil.ProxyRequest) {
			rewrite(p, to, body)
			p.Out.Header.Set(forwardedHeader, t.cluster)
			p.Out.Header.Set(shardHeader, strconv.FormatUint(t.shard, 10))
		},
		ModifyResponse: func(res *http.Response) error {
			if owner, ok := res.Header[ownerHeader]; ok {
				a.hint = owner[0]
				return errPeerNotOwner
			}
			if !body.give() {
				return errBodyWithheld
			}
			body.closeConnIfUnread(r, res.Header)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			refused := errors.Is(err, errPeerNotOwner)
			switch {
			case body.withhold() || refused && body.empty:
				a.answered = false
			case refused:
				body.closeConnIfUnread(r, w.Header())
				respondUnavailable(w)
			default:
				body.closeConnIfUnread(r, w.Header())
				f.rt.DirectLog.Debug("forwarded request got no answer", "peer", node, "err", err)
				http.Error(w, "the owner gave no answer; the request may have run", http.StatusBadGateway)
			}
		},
	}
	// This is deferred because the proxy panics if the owner dies in the middle of its response.
	defer func() {
		if a.answered {
			body.limitDrain(w, f.rt.AttemptTimeout())
		}
	}()
	proxy.ServeHTTP(skipContinueWriter{w}, r.WithContext(sending))
	return a
}

// rewrite builds the outgoing request for the target node. The handler on that node should see the
// same request that it would see here.
func rewrite(p *httputil.ProxyRequest, to *url.URL, body *heldBody) {
	out, in := p.Out, p.In
	out.URL.RawQuery = in.URL.RawQuery
	// Send the original URI. Middleware may have stripped a prefix, and will do so again on the
	// owner.
	if sent, err := url.ParseRequestURI(in.RequestURI); err == nil {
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
	out.Header.Set("Expect", "100-continue")
	if body.ReadCloser = out.Body; out.Body == nil {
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
