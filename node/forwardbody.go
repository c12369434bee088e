package node

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

// States of a forwarded request's body.
const (
	bodyHeld     int32 = iota // the owner has not asked for the body
	bodyGiven                 // the request may run
	bodyWithheld              // this attempt did not run the request and never will
)

// heldBody is the body of a request on its way to the owner. The owner runs the request only after
// it has read from the body or seen its end. Until the transport reads from the body, the request
// can therefore be withdrawn.
type heldBody struct {
	io.ReadCloser
	empty bool
	ended atomic.Bool // the body was read to its end, or there is none
	state atomic.Int32

	reading sync.Mutex // held while the transport reads
}

func (b *heldBody) Read(p []byte) (int, error) {
	if !b.give() {
		return 0, errWithheld
	}
	b.reading.Lock()
	defer b.reading.Unlock()
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		b.ended.Store(true)
	}
	return n, err
}

// closes arranges for the client's connection to be closed after the response if the body was not
// read to its end. Otherwise the server would read the rest first, or mistake it for the next
// request.
func (b *heldBody) closes(r *http.Request, answer http.Header) {
	if r.ProtoMajor == 1 && !b.ended.Load() {
		answer.Set("Connection", "close")
	}
}

// give allows the body to be sent. It returns false if the body was already withheld.
func (b *heldBody) give() bool {
	return b.state.CompareAndSwap(bodyHeld, bodyGiven) || b.state.Load() == bodyGiven
}

// withhold withdraws the request. It returns false if sending the body was already allowed.
func (b *heldBody) withhold() bool {
	return b.state.CompareAndSwap(bodyHeld, bodyWithheld) || b.state.Load() == bodyWithheld
}

// rewrite builds the outgoing request for the target node. The handler on that node should see the
// same request that it would see here.
func (f *forwarder) rewrite(p *httputil.ProxyRequest, to *url.URL, body *heldBody) {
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
	out.Header.Set(forwardedHeader, f.n.cluster.Load().plan.GetCluster())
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

// awaitBody asks the forwarding node for the request's body, and waits for its first byte or its
// end. It returns the request to pass to the handler.
func awaitBody(r *http.Request) (*http.Request, error) {
	first := make([]byte, 1)
	_, err := io.ReadFull(r.Body, first)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	own := r.WithContext(r.Context())
	own.Header = r.Header.Clone()
	own.Header.Del(forwardedHeader) // The handler may pass its headers on to other requests.
	own.Header.Del(shardHeader)
	own.Header.Del("Expect")
	if err != nil {
		own.Body, own.ContentLength, own.TransferEncoding = http.NoBody, 0, nil
		return own, nil
	}
	own.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(first), r.Body), r.Body}
	return own, nil
}

// leave limits to d how long the server waits for the rest of a body that is no longer needed. It
// interrupts the transport's read, so it must be called only after the response.
func (b *heldBody) leave(w http.ResponseWriter, d time.Duration) {
	if b.ended.Load() {
		return
	}
	c := http.NewResponseController(w)
	if c.SetReadDeadline(time.Now()) != nil {
		return // Deadlines are not supported, so the read cannot be interrupted.
	}
	// Wait for the read to end, because the server would clear the deadline during a read.
	b.reading.Lock()
	defer b.reading.Unlock()
	_ = c.SetReadDeadline(time.Now().Add(d))
}

// finalWriter drops the 100 Continue response, with which the owner asked this node, and not the
// client, for the body.
type finalWriter struct{ http.ResponseWriter }

func (w finalWriter) WriteHeader(status int) {
	if status != http.StatusContinue {
		w.ResponseWriter.WriteHeader(status)
	}
}

// Unwrap returns the underlying writer for http.ResponseController.
func (w finalWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
