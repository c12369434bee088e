package httpproxy

import (
	"bufio"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// ownerWriter is the writer of a handler that serves a forwarded request. It marks the response as
// the handler's.
type ownerWriter struct {
	http.ResponseWriter
	origin    *wire.ForwardOrigin // nil if the forwarding node runs 0.1.0
	body      *arrivingBody
	deadlines remoteDeadlines
	sealed    bool
	expired   atomic.Bool // a read deadline in the past has canceled the context of the connection

	settled bool // the result of settleExpectation
}

func (w *ownerWriter) WriteHeader(status int) {
	if inflight.IsFinal(status) {
		w.seal()
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *ownerWriter) Write(p []byte) (int, error) {
	w.seal()
	return w.ResponseWriter.Write(p)
}

func (w *ownerWriter) Flush() { _ = w.FlushError() }

// FlushError is the Flush method of http.ResponseController.
func (w *ownerWriter) FlushError() error {
	w.seal()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *ownerWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if w.origin.GetProtoMajor() > 1 {
		return nil, nil, http.ErrNotSupported
	}
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

// Unwrap returns the underlying writer for http.ResponseController.
func (w *ownerWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// seal prepares the header for the forwarding node. Only the first call counts.
func (w *ownerWriter) seal() {
	if w.sealed {
		return
	}
	w.sealed = true
	h := w.Header()
	escape(h)
	if w.origin == nil {
		return
	}
	reply := replyRan
	if h.Get("Content-Length") != "" {
		reply += " " + replyLength
	}
	if h.Get("Connection") == "close" {
		reply += " " + replyClose
		// If the forwarding node set the header, it concerns only the client's connection.
		inherited := hop.DecodeHeader(w.origin.GetResponseHeader()).Get("Connection") == "close"
		if inherited && w.body.ended.Load() {
			h.Del("Connection")
		}
	}
	h.Set(replyHeader, reply)
	duplex := w.origin.GetProtoMajor() > 1 || w.settled
	if duplex && !w.body.ended.Load() || w.expired.Load() {
		// An HTTP/1 server would otherwise discard the rest of the body.
		h.Set("Connection", "close")
	}
}

// flushForTrailers keeps undeclared trailers, which HTTP/1 sends only with a chunked body.
func (w *ownerWriter) flushForTrailers() {
	for name := range w.Header() {
		if strings.HasPrefix(name, http.TrailerPrefix) && w.origin.GetProtoMajor() > 1 {
			w.Flush()
			return
		}
	}
}

// clientWriter is the writer of the reverse proxy. The proxy gets a header of its own, because it
// would erase or duplicate what middleware has set on this node.
type clientWriter struct {
	http.ResponseWriter
	header http.Header
	// complete says that the owner's response already includes this node's header.
	complete bool
	// keepsPreset says that this node's header was too large to be sent to the owner.
	keepsPreset bool
}

func (w *clientWriter) Header() http.Header { return w.header }

func (w *clientWriter) WriteHeader(status int) {
	if status == http.StatusContinue {
		return // The owner asked this node, and not the client, for the body.
	}
	h := w.ResponseWriter.Header()
	preset := maps.Clone(h)
	clear(h)
	maps.Copy(h, w.header)
	if !w.complete || w.keepsPreset {
		hop.FillIn(h, preset)
	}
	if w.complete && h["Content-Type"] == nil && h["Content-Encoding"] == nil {
		h["Content-Type"] = nil // The owner's server did not guess a type, so this one must not.
	}
	w.ResponseWriter.WriteHeader(status)
	if inflight.IsFinal(status) {
		w.header = h // for trailers
		return
	}
	clear(h)
	maps.Copy(h, preset)
}

// Unwrap returns the underlying writer for http.ResponseController.
func (w *clientWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// adopt undoes what the hop did to the header of the owner's response. It reports whether the
// handler has set Content-Length.
func (w *clientWriter) adopt(res *http.Response, method string) (sized bool) {
	h := res.Header
	w.complete = replied(h, replyRan)
	if w.complete {
		sized = replied(h, replyLength)
		if replied(h, replyClose) {
			h.Set("Connection", "close")
		}
		h.Del(replyHeader)
	}
	unescape(h)
	// A length that the owner's server added is wrong once middleware on this node compresses.
	encoded := w.ResponseWriter.Header().Get("Content-Encoding") != ""
	addedByServer := !sized && method != http.MethodHead
	if addedByServer && (w.complete || encoded) {
		h.Del("Content-Length")
	}
	return sized
}
