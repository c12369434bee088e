package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// Reasons why an attempt to forward a request failed.
var (
	errPeerNotOwner = errors.New("the other node does not own the shard")
	errBodyWithheld = errors.New("the other node did not ask for the request's body in time")
	errPortClosed   = errors.New("this node is closed: call Node.HandOver, then http.Server.Shutdown, and then Node.Shutdown")
	errRejected     = errors.New("the signature was rejected: the address leads to another process, or a proxy changed the method or URI")
)

// attemptIDSize is the number of random bytes that identify an attempt.
const attemptIDSize = 16

// target is where one attempt sends a request.
type target struct {
	cluster    string
	name       string // keyRoute.name
	group      uint64 // Route.Group
	node       string
	correction correction
}

// newTransport returns the default transport for forwarded requests.
func newTransport(rt *base.Runtime, dial func(ctx context.Context, network, addr string) (net.Conn, error)) *http.Transport {
	return &http.Transport{
		DialContext: dial,
		// A handshake continues even after its request is withdrawn.
		TLSHandshakeTimeout:   rt.AttemptTimeout(),
		DisableCompression:    true, // Bodies pass through unchanged.
		MaxIdleConnsPerHost:   maxUnaccepted,
		IdleConnTimeout:       30 * time.Second,
		ExpectContinueTimeout: 2 * max(rt.Config.RequestTimeout, rt.Config.Ceilings.Request),
	}
}

// forwardResult is the result of one attempt to forward a request. Either the client has its
// response, or the request did not run.
type forwardResult struct {
	answered   bool
	timedOut   bool
	hint       string     // the node that may own the shard
	err        error      // why the node was not reached
	correction correction // for the next attempt with this node
}

// ownerGoneTimeout is how long gossip must report a node as failed before its response is
// abandoned.
const ownerGoneTimeout = 30 * time.Second

// awaitNodeGone waits until ctx ends or gossip has reported the node as failed for long enough, and
// returns true in the second case. A connection with unsent data to a machine that is gone can take
// a quarter of an hour to break.
func (f *Handler) awaitNodeGone(ctx context.Context, node string) bool {
	failed := true // Gossip soon forgets a client, which then keeps the state that was last seen.
	for lost := time.Duration(0); lost < ownerGoneTimeout; lost += time.Second {
		if !syncx.Sleep(ctx, time.Second) {
			return false
		}
		if m, ok := f.peers.Gossip.Member(node); ok {
			failed = m.State == membership.Failed
		}
		if !failed {
			lost = 0
		}
	}
	return true
}

// forward makes one attempt with a node, unless the attempt is known to be in vain.
func (f *Handler) forward(ctx context.Context, w http.ResponseWriter, r *http.Request, s *search, node string) forwardResult {
	m, ok := f.peers.Gossip.Member(node)
	// Another service may have taken over the address of a node that is gone.
	if !ok || !peer.Up(m) || node == f.rt.ID.Node {
		return forwardResult{}
	}
	t := target{s.cluster, s.route.name(), uint64(s.route.Group(s.route.key)), node, s.visits[node].correction}
	a := &attempt{Handler: f, target: t, limiter: f.limiterFor(node), in: r, out: clientWriter{ResponseWriter: w, header: http.Header{}}}
	if a.probe(ctx, s.route.key) {
		return a.result
	}
	likely, began := s.route.Likely(s.route.key), time.Now()
	if err := a.reserve(ctx, m, s.timeout); err != nil {
		return forwardResult{err: err, timedOut: errors.Is(err, context.DeadlineExceeded)}
	}
	defer a.slot.close()
	if waited := time.Since(began); waited > base.FirstPause {
		if now := s.route.Likely(s.route.key); likely == node && now != node {
			return forwardResult{hint: now}
		}
		// Do not start an attempt that would probably miss its deadline. Withdrawing it would close a
		// connection that the waiting attempts could use.
		if deadline, _ := ctx.Deadline(); time.Until(deadline) < waited {
			return forwardResult{hint: node}
		}
		a.welcome = a.welcome && waited < base.MaxPause
	}
	if !a.welcome {
		if hint, refused := a.limiter.refusals.repeat(a.group); refused {
			return forwardResult{hint: hint}
		}
	}
	if err := a.limiter.recentDialError(); err != nil {
		return forwardResult{err: err}
	}
	a.body.onGiven = sync.OnceFunc(func() {
		a.limiter.refusals.forget(a.group)
		if a.recheck {
			a.limiter.refusals.stopProbing()
		}
		a.slot.accepted()
		s.place.Accepted()
	})
	// The timeout starts anew. Otherwise a long queue would leave each attempt too little time.
	limited, end := context.WithTimeout(ctx, s.timeout)
	defer end()
	a.send(limited)
	if a.slot.dialing.Load() && limited.Err() != nil {
		a.slot.dial.abandon()
	}
	if a.slot.dialing.Load() && !a.result.answered && ctx.Err() == nil {
		a.limiter.dialed(a.result.err)
	}
	a.result.timedOut = limited.Err() != nil
	return a.result
}

// reserve gets the node's address and key, and a slot that the caller must close.
func (a *attempt) reserve(ctx context.Context, m membership.Member, timeout time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := a.locate(m); err != nil {
		return err
	}
	a.slot, err = a.limiter.acquire(ctx, a.rt.AttemptTimeout())
	if err != nil {
		return fmt.Errorf("%s has not accepted earlier requests: %w", a.to, err)
	}
	// The key comes last, because the node may restart while the attempt waits.
	a.key, err = a.keys.get(ctx, m)
	if err != nil {
		a.slot.close()
	}
	return err
}

// locate chooses the address in the node's tag, or else the node's cluster port.
func (a *attempt) locate(m membership.Member) (err error) {
	if tag := m.Tags[a.cfg.Tag]; tag != "" {
		a.to, err = httpAddress(tag, m.Addr)
		return err
	}
	// In a service without listeners, the search goes on to the nodes that have the tag.
	if a.rt.Ctx.Err() != nil && a.port.latestListener() != nil {
		return errPortClosed
	}
	a.to, a.overPort = &url.URL{Scheme: "http", Host: m.Addr}, true
	return nil
}

// send sends the request. The node must ask for the body before ctx ends. After that it may take as
// long as it needs.
func (a *attempt) send(ctx context.Context) {
	sending, cancel := context.WithCancel(a.slot.trace(a.in.Context(), a.overPort || a.to.Scheme == "https"))
	defer cancel()
	defer context.AfterFunc(ctx, func() { // This runs once, unless the response arrives first.
		if a.body.withhold() || a.awaitNodeGone(sending, a.node) {
			cancel()
		}
	})()
	a.result.answered = true
	a.proxy = httputil.ReverseProxy{
		Transport: a.cfg.Transport, ErrorLog: a.proxyLog,
		Rewrite: a.prepare, ModifyResponse: a.inspect, ErrorHandler: a.fail,
	}
	if a.overPort {
		a.proxy.Transport = a.portTransport
	}
	// This is deferred because the proxy panics if the owner dies in the middle of its response.
	defer func() {
		a.origins.Delete(a.ticket)
		if !a.body.withhold() {
			// onGiven runs only once, so this call waits for a concurrent call by the transport. That call
			// uses the search, and must end before the search continues.
			a.body.onGiven()
		}
		if a.result.answered {
			a.body.limitDrain(a.out.ResponseWriter, a.rt.AttemptTimeout())
		}
	}()
	a.proxy.ServeHTTP(&a.out, a.in.WithContext(sending))
}

// attempt is one try to run a request on another node. Its methods are the hooks of its proxy.
type attempt struct {
	*Handler
	target
	to      *url.URL
	key     peerKey
	limiter *peerLimiter
	slot    *slot
	in      *http.Request
	out     clientWriter
	body    heldBody
	proxy   httputil.ReverseProxy
	result  forwardResult

	overPort bool   // the attempt goes to the peer's cluster port
	welcome  bool   // the peer has accepted a probe
	recheck  bool   // the attempt is sent although its probe was refused
	prepared bool   // the proxy has accepted the request
	ticket   string // the key in Service.origins, if any
}

// prepare builds and signs the outgoing request.
func (a *attempt) prepare(p *httputil.ProxyRequest) {
	a.prepared = true
	rewrite(p, a.to, &a.body)
	o := describe(p.In, p.Out)
	p.Out.Header.Set(forwardedHeader, a.cluster)
	p.Out.Header.Set(shardHeader, a.name)
	p.Out.Header.Set(originHeader, unsigned)
	if a.key.secret == nil {
		return
	}
	o.Attempt, o.Age = random(attemptIDSize), int64(a.peers.Age()+a.key.ahead)
	o.ResponseHeader = encodeHeader(a.out.ResponseWriter.Header())
	a.attachOrigin(p.Out, requestLine{p.Out.Method, cmp.Or(a.correction.uri, requestURI(p.Out)), a.name}, o)
	if !a.body.empty {
		a.body.onSilence = func(ctx context.Context) { a.sendStart(ctx, a.node, o.GetAttempt()) }
	}
}

// inspect returns an error unless the response is one for the client.
func (a *attempt) inspect(res *http.Response) error {
	a.origins.Delete(a.ticket)
	a.warnIfClear(res)
	switch {
	case replied(res.Header, replyRejected):
		a.keys.reject(a.node)
		a.result.correction.noTicket = replied(res.Header, replyUnfetched)
		if res.Request != nil {
			a.result.correction.uri = requestURI(res.Request)
		}
		return errRejected
	case isRefusal(res, &a.body):
		a.result.hint = res.Header.Get(ownerHeader)
		a.limiter.refusals.add(a.group, res.Header.Get(handlerHeader), a.result.hint)
		return errPeerNotOwner
	case !a.body.give():
		return errBodyWithheld
	}
	if a.out.adopt(res, a.in.Method) {
		a.proxy.FlushInterval = -1 // The handler may flush parts of a body whose length it knows.
	}
	a.body.closeConnIfUnread(a.in, res.Header)
	return nil
}

// warnIfClear warns once if a secured node forwards without TLS. It judges by the response, because
// the user's transport may add TLS to a plain address.
func (a *attempt) warnIfClear(res *http.Response) {
	protected := a.overPort || res.TLS != nil || a.to.Scheme == "https"
	if a.cfg.Secured && !protected && a.warnedOfClear.CompareAndSwap(false, true) {
		a.rt.DirectLog.Warn("forwarding HTTP requests in clear, because Config.Secret and Config.TLS cover only the cluster port: serve Node.ForwardListener and remove the tag, or put an https URL in the tag",
			"peer", cmp.Or(a.peers.Name(a.node), a.node), "tag", a.cfg.Tag, "addr", a.to.Host)
	}
}

// fail responds to the client, unless the request did not run and can be sent again.
func (a *attempt) fail(_ http.ResponseWriter, _ *http.Request, err error) {
	w := a.out.ResponseWriter
	if (!a.prepared || isUnsendable(err)) && a.body.withhold() {
		a.result.err = err
		a.body.closeConnIfUnread(a.in, w.Header())
		http.Error(w, fmt.Sprintf("the request cannot be forwarded, and did not run: %v", err), http.StatusBadRequest)
		return
	}
	refused := errors.Is(err, errPeerNotOwner)
	if a.body.withhold() || refused && a.body.empty {
		if errors.Is(err, context.Canceled) {
			err = errBodyWithheld
		}
		a.result.answered = false
		if !refused {
			a.result.err = fmt.Errorf("%s: %w", a.to, err)
		}
		return
	}
	a.body.closeConnIfUnread(a.in, w.Header())
	switch {
	case refused:
		respondUnavailable(w)
	case a.body.tooLarge.Load():
		http.Error(w, "the request's body is too large; the request may have run", http.StatusRequestEntityTooLarge)
	default:
		if a.in.Context().Err() == nil {
			a.rt.DirectLog.Warn("forwarded request got no answer", "peer", cmp.Or(a.peers.Name(a.node), a.node), "addr", a.to.Host, "err", err)
		}
		http.Error(w, "the owner gave no answer; the request may have run", http.StatusBadGateway)
	}
}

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
