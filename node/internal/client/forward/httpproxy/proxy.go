package httpproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
)

// Reasons why an attempt to forward a request failed.
var (
	errPeerNotOwner = errors.New("the other node does not own the shard")
	errBodyWithheld = errors.New("the other node did not ask for the request's body in time")
	errRejected     = errors.New("the signature was rejected: the address leads to another process, or a proxy changed the method or URI")
)

// ErrPortClosed means that the attempt needs the cluster port of a closed node.
var ErrPortClosed = errors.New("this node is closed: call Node.HandOver, then http.Server.Shutdown, and then Node.Shutdown")

// attemptIDSize is the number of random bytes that identify an attempt.
const attemptIDSize = 16

// target is where one attempt sends a request.
type target struct {
	*hop.Attempt
	group      uint64 // Route.Group
	node       string
	correction *Correction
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

// Forward makes one attempt, unless the attempt is known to be in vain. The search for the holder ends
// with ctx, and the node must accept the request within timeout. The attempts of one request with one
// node share a correction.
func (f *Endpoint) Forward(ctx context.Context, s *hop.Attempt, timeout time.Duration, c *Correction) hop.Result {
	m, node := s.Member, s.Member.ID
	a := &attempt{Endpoint: f, target: target{s, uint64(s.Route.Group(s.Route.Key)), node, c}, limiter: f.limiterFor(node), in: s.Request.HTTP}
	a.out = clientWriter{ResponseWriter: s.Request.Writer, header: http.Header{}}
	if a.probe(ctx, s.Route.Key) {
		return a.result
	}
	likely, began := s.Route.Likely(s.Route.Key), time.Now()
	if err := a.reserve(ctx, m, timeout); err != nil {
		return hop.Result{Err: err, TimedOut: errors.Is(err, context.DeadlineExceeded)}
	}
	defer a.reservation.close()
	if waited := time.Since(began); waited > base.FirstPause {
		if now := s.Route.Likely(s.Route.Key); likely == node && now != node {
			return hop.Result{Hint: now}
		}
		// Do not start an attempt that would probably miss its deadline. Withdrawing it would close a
		// connection that the waiting attempts could use.
		if deadline, _ := ctx.Deadline(); time.Until(deadline) < waited {
			return hop.Result{Hint: node}
		}
		a.welcome = a.welcome && waited < base.MaxPause
	}
	if !a.welcome {
		if hint, refused := a.limiter.refusals.repeat(a.group); refused {
			return hop.Result{Hint: hint}
		}
	}
	if err := a.limiter.recentDialError(); err != nil {
		return hop.Result{Err: err}
	}
	a.body.onGiven = sync.OnceFunc(func() {
		a.limiter.refusals.forget(a.group)
		if a.recheck {
			a.limiter.refusals.stopProbing()
		}
		a.reservation.accepted()
		s.Accepted()
	})
	// The timeout restarts. Otherwise a long queue would leave each attempt too little time.
	limited, end := context.WithTimeout(ctx, timeout)
	defer end()
	a.send(limited)
	if a.reservation.dialing.Load() && limited.Err() != nil {
		a.reservation.dial.abandon()
	}
	if a.reservation.dialing.Load() && a.result.Outcome == hop.NotRun && ctx.Err() == nil {
		a.limiter.dialed(a.result.Err)
	}
	a.result.TimedOut = limited.Err() != nil
	return a.result
}

// reserve gets the node's address and key, and a reservation that the caller must close.
func (a *attempt) reserve(ctx context.Context, m membership.Member, timeout time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := a.locate(m); err != nil {
		return err
	}
	a.reservation, err = a.limiter.acquire(ctx, a.rt.AttemptTimeout())
	if err != nil {
		return fmt.Errorf("%s has not accepted earlier requests: %w", a.to, err)
	}
	// The key comes last, because the node may restart while the attempt waits.
	a.key, err = a.keys.get(ctx, m)
	if err != nil {
		a.reservation.close()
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
	if a.rt.Ctx.Err() != nil && a.port.HasListened() {
		return ErrPortClosed
	}
	a.to, a.overPort = &url.URL{Scheme: "http", Host: m.Addr}, true
	return nil
}

// send sends the request. The node must ask for the body before ctx ends. After that it may take as
// long as it needs.
func (a *attempt) send(ctx context.Context) {
	sending, cancel := context.WithCancel(a.reservation.trace(a.in.Context(), a.overPort || a.to.Scheme == "https"))
	defer cancel()
	defer context.AfterFunc(ctx, func() { // This runs once, unless the response arrives first.
		if a.body.withhold() {
			cancel()
		}
	})()
	a.result.Outcome = hop.Answered
	a.proxy = httputil.ReverseProxy{
		Transport: a.cfg.Transport, ErrorLog: a.proxyLog,
		Rewrite: a.prepare, ModifyResponse: a.inspect, ErrorHandler: a.fail,
	}
	if a.overPort {
		a.proxy.Transport = a.portTransport
	}
	defer func() {
		a.writers.Delete(a.id)
		a.origins.Delete(a.reference)
		if !a.body.withhold() {
			// onGiven runs only once, so this call waits for a concurrent call by the transport. That call
			// uses the search, and must end before the search continues.
			a.body.onGiven()
		}
		if a.result.Outcome != hop.NotRun {
			a.body.limitDrain(a.in.Context(), a.out.ResponseWriter, a.rt.AttemptTimeout())
		}
	}()
	defer a.recoverAbort()
	runProxy(sending, &a.proxy, &a.out, a.in)
}

// recoverAbort records the panic with which the proxy reports an incomplete response.
func (a *attempt) recoverAbort() {
	switch value := recover(); value {
	case nil:
	case http.ErrAbortHandler:
		a.result = hop.Result{Outcome: hop.Interrupted, Abort: true}
	default:
		panic(value)
	}
}

// attempt is one try to run a request on another node. Its methods are the hooks of its proxy.
type attempt struct {
	*Endpoint
	target
	to          *url.URL
	key         peerKey
	limiter     *peerLimiter
	reservation *reservation
	in          *http.Request
	out         clientWriter
	body        heldBody
	proxy       httputil.ReverseProxy
	result      hop.Result

	overPort  bool   // the attempt goes to the peer's cluster port
	welcome   bool   // the peer has accepted a probe
	recheck   bool   // the attempt is sent although its probe was refused
	prepared  bool   // the proxy has accepted the request
	reference string // the key in Service.origins, if any
	id        string // the key in Service.writers, if any
}

// prepare builds and signs the outgoing request.
func (a *attempt) prepare(p *httputil.ProxyRequest) {
	a.prepared = true
	rewrite(p, a.to, &a.body)
	o := describe(p.In, p.Out)
	p.Out.Header.Set(forwardedHeader, a.Cluster)
	p.Out.Header.Set(shardHeader, a.Route.Name())
	p.Out.Header.Set(originHeader, unsigned)
	if a.key.secret == nil {
		return
	}
	o.Attempt, o.Age = random(attemptIDSize), int64(a.peers.Age()+a.key.ahead)
	o.Sender, a.id = a.rt.ID.Node, string(o.GetAttempt())
	a.writers.Store(a.id, a.out.ResponseWriter)
	o.ResponseHeader = hop.EncodeHeader(a.out.ResponseWriter.Header())
	a.attachOrigin(p.Out, requestLine{p.Out.Method, cmp.Or(a.correction.uri, requestURI(p.Out)), a.Route.Name()}, o)
	if !a.body.empty {
		a.body.onSilence = func(ctx context.Context) { a.sendStart(ctx, a.node, o.GetAttempt()) }
	}
}

// inspect returns an error unless the response is one for the client.
func (a *attempt) inspect(res *http.Response) error {
	a.origins.Delete(a.reference)
	*a.correction = Correction{}
	a.warnIfClear(res)
	switch {
	case replied(res.Header, replyRejected):
		a.keys.reject(a.node)
		a.correction.noReference = replied(res.Header, replyUnfetched)
		if res.Request != nil {
			a.correction.uri = requestURI(res.Request)
		}
		return errRejected
	case isRefusal(res, &a.body), a.LacksRoute(res.StatusCode) && a.body.withhold():
		a.result.Hint = res.Header.Get(ownerHeader)
		a.limiter.refusals.add(a.group, res.Header.Get(handlerHeader), a.result.Hint)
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

// fail records why the attempt has no response for the client.
func (a *attempt) fail(_ http.ResponseWriter, _ *http.Request, err error) {
	w, refused := a.out.ResponseWriter, errors.Is(err, errPeerNotOwner)
	unsendable := !a.prepared || isUnsendable(err)
	switch withheld := a.body.withhold(); {
	case withheld && unsendable:
		a.result = hop.Result{Outcome: hop.Invalid, Err: err}
	case refused && (withheld || a.body.empty):
		a.result.Outcome = hop.NotRun
		return
	case withheld:
		if errors.Is(err, context.Canceled) {
			err = errBodyWithheld
		}
		a.result = hop.Result{Err: fmt.Errorf("%s: %w", a.to, err)}
		return
	case refused:
		a.result.Outcome = hop.Unavailable
	case a.body.tooLarge.Load():
		a.result = hop.Result{Outcome: hop.Unknown, Err: &http.MaxBytesError{}}
	default:
		a.result = hop.Result{Outcome: hop.Unknown, Err: fmt.Errorf("%s: %w", a.to, err)}
	}
	a.body.closeConnIfUnread(a.in, w.Header())
}
