package node

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/transport"
)

// Headers exchanged between the Forward handlers of two nodes. Neither the user's handler nor the
// client sees them.
const (
	// forwardedHeader, in a request, names the cluster of the forwarding node.
	forwardedHeader = "Oarlock-Forwarded"
	// shardHeader, in a forwarded request, names the shard of the request's key.
	shardHeader = "Oarlock-Shard"
	// ownerHeader, in a response, means that the request was not run. Its value is the node that
	// may own the shard.
	ownerHeader = "Oarlock-Owner"
)

// defaultTag is the default name of the tag that holds a node's HTTP address.
const defaultTag = "http"

// Reasons why a forwarded request did not run and can be sent again.
var (
	errElsewhere = errors.New("the other node does not own the shard")
	errWithheld  = errors.New("the other node did not ask for the request's body in time")
)

// ForwardOptions configures [Node.Forward]. A nil pointer selects the defaults.
type ForwardOptions struct {
	// Tag is the key in [Config.Tags] whose value says where a node serves HTTP. The default is
	// "http".
	//
	// The value can be host:port, or :port on the host at which peers reach the node, or a URL such
	// as https://host:port, of which only the scheme and host are used.
	Tag string
	// Transport sends requests to other nodes. The default uses no proxy and is closed with the
	// node.
	//
	// Its ExpectContinueTimeout should exceed [Config.RequestTimeout], because a body that was sent
	// before the owner asked for it cannot be sent again.
	Transport http.RoundTripper
}

// Forward returns an HTTP handler that runs h on the node that owns the shard of the request's key,
// either locally or through a reverse proxy. Every node must serve the handler in the same way,
// under the same paths, at the address in its "http" tag (see [ForwardOptions]). Within h,
// [OwnershipOf] returns the ownership under which it runs. Forward panics if key or h is nil.
//
// # Delivery
//
// The handler h runs at most once for each request. While no owner is known, the request waits for
// up to [Config.RequestTimeout]. After that the response is 503 with Retry-After, and h did not
// run.
//
// A request is retried on another node only if h certainly did not run. Otherwise the response is
// 502. To make that certain, the owner asks for the body, even an empty one, before it runs h,
// which costs one extra round trip. A forwarded request is never forwarded a second time.
//
// Nothing that runs before h may read the body, so key must not call [http.Request.FormValue], for
// example. A request whose form has been read gets a 500 response. So does a request whose key
// differs on the owner. The owner receives the request from the forwarding node, so key must not
// depend on RemoteAddr, TLS or the X-Forwarded headers.
//
// # Writing the handler
//
// Middleware around the returned handler runs on every node that the request passes through.
// Anything that must happen once, or that takes locks or permits, belongs in h.
//
// State that h keeps in memory is valid for one ownership only. Discard it when the token from
// OwnershipOf changes, because other nodes may have changed the data in the meantime. The handler
// may run before a [Node.Own] callback for the shard begins, and after it has returned.
//
// The handler must not wait for another request that goes through Forward, or a handover will wait
// for both. Use this package's calls instead.
//
// The request's context ends when the ownership is lost. Between checking the context and causing
// an effect, there is a window in which the next owner may run h for the same key. Only the fencing
// token closes that window, as in o.Shard().Guarded(o).
//
// # Handovers and timeouts
//
// A handover waits up to [Config.DrainTimeout] for running requests, and new requests for that
// shard wait meanwhile. Long-running requests, such as streams, should therefore end when
// [Ownership.Done] is closed. The [http.Server] should have a ReadTimeout below DrainTimeout, or a
// client that stops sending will delay the handover.
//
// The server's ReadTimeout keeps running while a request waits for an owner. A request that waits
// longer than that fails if its body does not fit into the server's 4 KiB buffer. If RequestTimeout
// is below ReadTimeout, the request gets the 503 response first.
//
// A restart fails no requests if the process calls [Node.Shutdown] while it is still serving HTTP,
// and [http.Server.Shutdown] afterward. A closed node forwards every request that it receives.
func (n *Node) Forward(key func(*http.Request) string, opts *ForwardOptions, h http.Handler) http.Handler {
	if key == nil || h == nil {
		panic("node: Forward needs a key and a handler")
	}
	f := &forwarder{n: n, key: key, handler: h, tag: defaultTag, log: n.log.StandardLogger(nil)}
	if opts != nil {
		f.transport = opts.Transport
		if opts.Tag != "" {
			f.tag = opts.Tag
		}
	}
	if f.transport == nil {
		t := n.forwarding((&net.Dialer{Timeout: n.attemptTime(), KeepAliveConfig: transport.KeepAlive()}).DialContext)
		context.AfterFunc(n.life.ctx, t.CloseIdleConnections) // This runs once, when the node ends.
		f.transport = t
	}
	if _, err := httpAddress(n.net.gossip.Self().Tags[f.tag], n.Addr()); err != nil {
		n.log.Warn("other nodes cannot forward requests to this one: look at Config.Tags", "err", err)
	}
	return f
}

// forwarding returns the default transport for forwarded requests.
func (n *Node) forwarding(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *http.Transport {
	return &http.Transport{
		DialContext: dial,
		// A handshake continues even after its request is withdrawn.
		TLSHandshakeTimeout:   n.attemptTime(),
		DisableCompression:    true, // Bodies pass through unchanged.
		MaxIdleConnsPerHost:   64,
		IdleConnTimeout:       30 * time.Second,
		ExpectContinueTimeout: 2 * n.c.RequestTimeout,
	}
}

type ownershipKey struct{}

// OwnershipOf returns the ownership under which [Node.Forward] is running a handler, given the
// request's context or a context derived from it.
//
// For any other context it returns the zero [Ownership], which holds nothing: its Check method
// returns [ErrNotHeld], its Shard method returns nil, and every write that it guards fails.
func OwnershipOf(ctx context.Context) Ownership {
	o, _ := ctx.Value(ownershipKey{}).(Ownership)
	return o
}

// forwarder is the handler that Forward returns. It keeps serving requests after the node has
// closed, routing them by the last known state and by the hints of other nodes.
type forwarder struct {
	n         *Node
	key       func(*http.Request) string
	handler   http.Handler
	tag       string
	transport http.RoundTripper
	log       *log.Logger // error log of the reverse proxy
}

func (f *forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// The timeout limits the search for the owner, not the handler.
	ctx, cancel := context.WithTimeout(r.Context(), f.n.c.RequestTimeout)
	defer cancel()
	cl, err := f.n.waitCluster(ctx)
	if err != nil {
		unavailable(w)
		return
	}
	g := cl.groups[shardOf(f.key(r), cl.shards())]
	if len(r.PostForm) > 0 || r.MultipartForm != nil {
		f.n.log.Error("a request's body was read before Forward, by its key or a handler before it: no other node could get it", "path", r.URL.Path)
		http.Error(w, "the request's body was read before it could be forwarded", http.StatusInternalServerError)
		return
	}
	switch from := r.Header.Get(forwardedHeader); from {
	case "":
	case cl.plan.GetCluster():
		if s := r.Header.Get(shardHeader); s != "" && s != strconv.FormatUint(g.id, 10) {
			f.n.aside().Error("a forwarded request has another key here than where it came from: let it not depend on the client's address or connection", "path", r.URL.Path)
			// Otherwise the server would wait for the body, which the forwarding node withholds.
			w.Header().Set("Connection", "close")
			http.Error(w, "the request's key changed when it was forwarded", http.StatusInternalServerError)
			return
		}
		f.accept(w, r, g)
		return
	default: // The request is meant for a node of another cluster that used to have this address.
		elsewhere(w, "")
		return
	}
	var last attempt
	patience, late := f.n.attemptTime(), map[string]bool{}
	pause := time.Duration(0) // The first hint is followed at once.
	for i := 0; ; i++ {
		moved := f.n.owning.next()
		if o := g.enter(); o != nil {
			f.serve(w, r, o)
			return
		}
		node := last.hint
		if node == "" {
			c := g.candidates()
			node = c[i%len(c)]
		}
		began := time.Now()
		if last = f.forward(ctx, w, r, g, node, patience); last.answered {
			g.setHint(node)
			return
		}
		if time.Since(began) >= patience {
			if late[node] { // The middleware on that node may be slow.
				patience *= 2
			}
			late[node] = true
		}
		g.waiting.Add(1)
		goes := awaitChange(ctx, moved, pause)
		g.waiting.Add(-1)
		if !goes {
			f.n.log.Debug("request found no owner", "shard", g.id, "err", context.Cause(ctx))
			unavailable(w)
			return
		}
		pause = min(max(2*pause, firstPause), g.crowded())
	}
}

// awaitChange waits for up to d for an ownership change. It reports whether ctx is still active.
func awaitChange(ctx context.Context, moved <-chan struct{}, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-moved:
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// unavailable responds that the request did not run and may be sent again.
func unavailable(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	http.Error(w, "no owner was reached; nothing was done", http.StatusServiceUnavailable)
}

// elsewhere responds to a forwarding node that another node may own the shard. It closes the
// connection, because the server would otherwise first wait for the body, which the forwarding node
// withholds.
func elsewhere(w http.ResponseWriter, owner string) {
	w.Header().Set(ownerHeader, owner)
	w.Header().Set("Connection", "close")
	unavailable(w)
}

// enter registers a callback under this node's ownership of the shard and returns that ownership.
// It returns nil if the node does not own the shard or is handing it over. After a non-nil result,
// the caller must unregister the callback.
func (g *group) enter() *ownership {
	if o := g.owned(); o != nil && o.calls.enter() {
		return o
	}
	return nil
}

// serve runs the handler under o. A handover waits for the handler, so its context is cancelled
// only when the ownership ends, not when the handover begins.
func (f *forwarder) serve(w http.ResponseWriter, r *http.Request, o *ownership) {
	defer o.calls.leave()
	ctx, cancel := context.WithCancelCause(context.WithValue(r.Context(), ownershipKey{}, Ownership{o: o}))
	defer cancel(nil)
	// This runs once, unless the handler returns first.
	defer context.AfterFunc(o.ctx, func() { cancel(ErrLost) })()
	f.handler.ServeHTTP(w, r.WithContext(ctx))
}

// accept runs a request that another node has forwarded, if this node owns the shard. The
// forwarding node may send the request to a third node until it is asked for the body.
func (f *forwarder) accept(w http.ResponseWriter, r *http.Request, g *group) {
	o := g.enter()
	if o == nil {
		elsewhere(w, g.likely())
		return
	}
	r, err := f.body(w, r, o)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), err == nil && !o.good():
		// The client was slow, and meanwhile the shard was lost or its handover began.
		o.calls.leave()
		elsewhere(w, g.likely())
	case err != nil: // The forwarding node has given up.
		o.calls.leave()
		w.WriteHeader(http.StatusBadRequest)
	default:
		f.serve(w, r, o)
	}
}

// body waits for the start of the request's body. Once a handover of o begins, it waits for at most
// one attempt timeout. The handover waits for the request, and the handler is not yet running and
// so cannot end the request itself.
func (f *forwarder) body(w http.ResponseWriter, r *http.Request, o *ownership) (*http.Request, error) {
	conn, set := http.NewResponseController(w), make(chan struct{})
	// This runs once, unless the body arrives first.
	stop := context.AfterFunc(o.hold.context(r.Context()), func() {
		defer close(set)
		_ = conn.SetReadDeadline(time.Now().Add(f.n.attemptTime()))
	})
	own, err := awaitBody(r)
	if !stop() {
		<-set
		_ = conn.SetReadDeadline(time.Time{})
	}
	return own, err
}

// address returns the URL at which a node serves HTTP.
func (f *forwarder) address(node string) (*url.URL, error) {
	m, ok := f.n.net.gossip.Member(node)
	// Another service may have taken over the address of a node that is gone.
	if !ok || m.State > membership.Suspect {
		return nil, fmt.Errorf("node %s: %w", node, errNoAddress)
	}
	return httpAddress(m.Tags[f.tag], m.Addr)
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
		return nil, fmt.Errorf("HTTP address %q: %w: give host:port, :port or a URL", tag, ErrInvalid)
	}
	if isWildcard(host) {
		if host, _, err = net.SplitHostPort(addr); err != nil {
			return nil, fmt.Errorf("HTTP address %q: %w", tag, err)
		}
	}
	return &url.URL{Scheme: scheme, Host: net.JoinHostPort(host, port)}, nil
}

// attempt is the result of one attempt to forward a request. Either the client has its response, or
// the request did not run.
type attempt struct {
	answered bool
	hint     string // the node that may own the shard
}

// ownerGone is how long gossip must report a node as failed before its response is abandoned.
const ownerGone = 30 * time.Second

// gone waits until ctx ends or gossip has reported the node as failed for long enough, and returns
// true in the second case. A connection with unsent data to a machine that is gone can take a
// quarter of an hour to break.
func (f *forwarder) gone(ctx context.Context, node string) bool {
	for lost := time.Duration(0); lost < ownerGone; lost += time.Second {
		if !sleep(ctx, time.Second) {
			return false
		}
		if m, ok := f.n.net.gossip.Member(node); !ok || m.State != membership.Failed {
			lost = 0
		}
	}
	return true
}

// forward sends the request to a node. The node must ask for the body within the given timeout and
// before ctx ends. After that it may take as long as it needs.
func (f *forwarder) forward(ctx context.Context, w http.ResponseWriter, r *http.Request, g *group, node string, patience time.Duration) (a attempt) {
	to, err := f.address(node)
	if err != nil || node == f.n.ID() {
		return attempt{}
	}
	sending, cancel := context.WithCancel(r.Context())
	defer cancel()
	ctx, end := context.WithTimeout(ctx, patience)
	defer end()
	body := &heldBody{}
	defer context.AfterFunc(ctx, func() { // This runs once, unless the response arrives first.
		if body.withhold() || f.gone(sending, node) {
			cancel()
		}
	})()
	a.answered = true
	proxy := &httputil.ReverseProxy{
		Transport: f.transport,
		ErrorLog:  f.log,
		Rewrite: func(p *httputil.ProxyRequest) {
			f.rewrite(p, to, body)
			p.Out.Header.Set(shardHeader, strconv.FormatUint(g.id, 10))
		},
		ModifyResponse: func(res *http.Response) error {
			if owner, ok := res.Header[ownerHeader]; ok {
				a.hint = owner[0]
				return errElsewhere
			}
			if !body.give() {
				return errWithheld
			}
			body.closes(r, res.Header)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			refused := errors.Is(err, errElsewhere)
			switch {
			case body.withhold() || refused && body.empty:
				a.answered = false
			case refused:
				body.closes(r, w.Header())
				unavailable(w)
			default:
				body.closes(r, w.Header())
				f.n.log.Debug("forwarded request got no answer", "peer", node, "err", err)
				http.Error(w, "the owner gave no answer; the request may have run", http.StatusBadGateway)
			}
		},
	}
	// This is deferred because the proxy panics if the owner dies in the middle of its response.
	defer func() {
		if a.answered {
			body.leave(w, f.n.attemptTime())
		}
	}()
	proxy.ServeHTTP(finalWriter{w}, r.WithContext(sending))
	return a
}
