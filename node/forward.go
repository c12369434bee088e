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

// Headers between the handlers of Forward. The user's handler and the client see neither.
const (
	forwardedHeader = "Oarlock-Forwarded" // of a request: the cluster whose node forwards it
	shardHeader     = "Oarlock-Shard"     // of a forwarded request: the shard of its key
	ownerHeader     = "Oarlock-Owner"     // of an answer: the request was not run here; the node that may own its shard
)

// defaultTag names the tag of a node's HTTP address.
const defaultTag = "http"

// Reasons not to run a request here, or to send it again.
var (
	errElsewhere = errors.New("the other node does not own the shard")
	errWithheld  = errors.New("the other node did not ask for the request's body in time")
)

// ForwardOptions are for Forward; nil is the default.
type ForwardOptions struct {
	// Tag names the tag of Config.Tags that says where a node serves HTTP, "" for "http". Its value is host:port, :port on the host that peers
	// reach the node at, or a URL such as https://host:port, of which scheme and host count.
	Tag string
	// Transport sends requests to other nodes. nil: one that uses no proxy and ends with the node. Its ExpectContinueTimeout should be above
	// RequestTimeout: a body that was sent unasked cannot be sent again.
	Transport http.RoundTripper
}

// Forward returns a handler that runs h on the node that owns the shard of the request's key: here, or there through a reverse proxy. Every
// node must serve it alike, under the same paths, at the address in its tag "http". h finds its ownership by OwnershipOf.
//
// h runs at most once for a request. The request waits while no owner is known, up to Config.RequestTimeout; then the answer is 503 with
// Retry-After, and h did not run. It is sent to another node only if h certainly did not run; else the answer is 502. To know that, the owner
// asks for the body, also for an empty one, before it runs h, at the cost of one more round trip. A forwarded request is not forwarded again. So nothing before h may
// read the body, key by Request.FormValue for one: a form that was read is answered with 500. So is a request whose key is another one there, since it comes from
// this node now: key must not use RemoteAddr, TLS or the X-Forwarded headers.
//
// A hand-over waits for the requests that run, up to Config.DrainTimeout, and new ones of that shard wait meanwhile. So what takes long, such as
// a stream, should end with Ownership.Done, and the http.Server should have a ReadTimeout below DrainTimeout: else a client that stops sending
// holds the hand-over up. A restart fails no request if the process calls Shutdown while it still serves HTTP, and
// http.Server.Shutdown after it: a node that is closed forwards all that comes.
//
// What stands around the returned handler runs on each node that the request comes to. So what must happen once, and what takes locks or permits, belongs into h. What h keeps in memory is of one
// ownership: begin anew when the token of OwnershipOf is another one, as others may have changed it meanwhile. h may run before the callback of an Own begins, and after it has returned.
// h must not wait for another request of Forward, or a hand-over waits for both: use the calls of this package.
//
// The server's ReadTimeout runs on while a request waits for an owner. A request that waits for longer fails if its body does not fit the server's buffer of 4 KiB.
// With a RequestTimeout below ReadTimeout it gets the 503 before.
//
// The request's context ends when the ownership is lost. Between that and an effect there is a window in which the next owner may run h for
// the same key: only the token closes it, as in o.Shard().Guarded(o).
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
		context.AfterFunc(n.life.ctx, t.CloseIdleConnections) // runs once, when the node ends
		f.transport = t
	}
	if _, err := httpAddress(n.net.gossip.Self().Tags[f.tag], n.Addr()); err != nil {
		n.log.Warn("other nodes cannot forward requests to this one: look at Config.Tags", "err", err)
	}
	return f
}

// forwarding is the transport of a handler that has none of its own.
func (n *Node) forwarding(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *http.Transport {
	return &http.Transport{
		DialContext:           dial,
		TLSHandshakeTimeout:   n.attemptTime(), // it goes on when the request is taken back
		DisableCompression:    true,            // a body goes through as it is
		MaxIdleConnsPerHost:   64,
		IdleConnTimeout:       30 * time.Second,
		ExpectContinueTimeout: 2 * n.c.RequestTimeout,
	}
}

type ownershipKey struct{}

// OwnershipOf returns the ownership under which Forward runs the handler that was given ctx, or a context made from it. Else it is the zero
// value, which holds nothing: its Check is ErrNotHeld, its Shard nil, and every write that it guards fails.
func OwnershipOf(ctx context.Context) Ownership {
	o, _ := ctx.Value(ownershipKey{}).(Ownership)
	return o
}

// forwarder is the handler of Forward. It works on after the node has closed, for requests that still come: by what was known last, and by
// what other nodes answer.
type forwarder struct {
	n         *Node
	key       func(*http.Request) string
	handler   http.Handler
	tag       string
	transport http.RoundTripper
	log       *log.Logger // of the reverse proxy
}

func (f *forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), f.n.c.RequestTimeout) // to find the owner, not for the handler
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
			w.Header().Set("Connection", "close") // see elsewhere
			http.Error(w, "the request's key changed when it was forwarded", http.StatusInternalServerError)
			return
		}
		f.accept(w, r, g)
		return
	default: // it is meant for a node that had this one's address before
		elsewhere(w, "")
		return
	}
	var last attempt
	patience, late := f.n.attemptTime(), map[string]bool{}
	pause := time.Duration(0) // the first hint is followed at once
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
			if late[node] { // what stands before the handler there may take its time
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

// awaitChange waits until something moved, for d at most. It says whether ctx goes on.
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

// unavailable says that the request was not run, and may be sent again.
func unavailable(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	http.Error(w, "no owner was reached; nothing was done", http.StatusServiceUnavailable)
}

// elsewhere answers a node that has forwarded a request: another one may own the shard. The connection is closed, or the server would first wait for the body, which
// that node holds back.
func elsewhere(w http.ResponseWriter, owner string) {
	w.Header().Set(ownerHeader, owner)
	w.Header().Set("Connection", "close")
	unavailable(w)
}

// enter begins a callback under this node's ownership, nil if it has none or gives it away. Whoever gets one must leave it.
func (g *group) enter() *ownership {
	if o := g.owned(); o != nil && o.calls.enter() {
		return o
	}
	return nil
}

// serve runs the handler under o. A hand-over waits for it, so only the end of the ownership ends its context.
func (f *forwarder) serve(w http.ResponseWriter, r *http.Request, o *ownership) {
	defer o.calls.leave()
	ctx, cancel := context.WithCancelCause(context.WithValue(r.Context(), ownershipKey{}, Ownership{o: o}))
	defer cancel(nil)
	defer context.AfterFunc(o.ctx, func() { cancel(ErrLost) })() // runs once, unless the handler returns before
	f.handler.ServeHTTP(w, r.WithContext(ctx))
}

// accept runs a request that another node has forwarded, if this one owns the shard. The other may send it to a third until it was asked for
// the body.
func (f *forwarder) accept(w http.ResponseWriter, r *http.Request, g *group) {
	o := g.enter()
	if o == nil {
		elsewhere(w, g.likely())
		return
	}
	r, err := f.body(w, r, o)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), err == nil && !o.good(): // the client took its time, and the shard has gone meanwhile, or is to go
		o.calls.leave()
		elsewhere(w, g.likely())
	case err != nil: // the other node has given up
		o.calls.leave()
		w.WriteHeader(http.StatusBadRequest)
	default:
		f.serve(w, r, o)
	}
}

// body is awaitBody, but for no longer than an attempt once o is handed over, which waits for the request: the handler does not run yet, and cannot end it.
func (f *forwarder) body(w http.ResponseWriter, r *http.Request, o *ownership) (*http.Request, error) {
	conn, set := http.NewResponseController(w), make(chan struct{})
	stop := context.AfterFunc(o.hold.context(r.Context()), func() { // runs once, unless the body is there before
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

// address is where a node serves HTTP.
func (f *forwarder) address(node string) (*url.URL, error) {
	m, ok := f.n.net.gossip.Member(node)
	if !ok || m.State > membership.Suspect { // another service may have the address of a node that is gone
		return nil, fmt.Errorf("node %s: %w", node, errNoAddress)
	}
	return httpAddress(m.Tags[f.tag], m.Addr)
}

// httpAddress reads the tag of a node that peers reach at addr.
func httpAddress(tag, addr string) (*url.URL, error) {
	scheme, at, ok := strings.Cut(tag, "://")
	if !ok {
		scheme, at = "http", tag
	}
	at, _, _ = strings.Cut(at, "/")
	host, port, err := net.SplitHostPort(at)
	if err != nil && ok && at != "" {
		return &url.URL{Scheme: scheme, Host: at}, nil // the scheme says the port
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

// attempt is what became of one attempt to forward a request: the client has its answer, or the request did not run.
type attempt struct {
	answered bool
	hint     string // the node that may own the shard
}

// ownerGone is for how long gossip must take a node for lost before its answer is no longer waited for.
const ownerGone = 30 * time.Second

// gone waits until ctx ends, or the node has been lost for ownerGone, and says whether that came first. A connection to a machine that is gone may take a quarter of an hour
// to break while it has something to send.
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

// forward sends the request to a node. Within the patience, and before ctx ends, that must ask for the body; then it may take its time.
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
	defer context.AfterFunc(ctx, func() { // runs once, unless there is an answer before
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
	defer func() { // also if the owner dies in the middle of its answer, over which the proxy panics
		if a.answered {
			body.leave(w, f.n.attemptTime())
		}
	}()
	proxy.ServeHTTP(finalWriter{w}, r.WithContext(sending))
	return a
}
