package main

import (
	"crypto/sha1"
	"encoding/base64"
	"io"
	"net/http"
	"time"
)

const (
	shortReply = "0123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789"
	longReply  = 100_000_000 // bytes
)

// A responder serves the requests of one key. The last element of the path selects the response.
type responder struct {
	node     string
	stopping <-chan struct{}
}

func (h responder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	switch r.PathValue("kind") {
	case "short":
		_, _ = io.WriteString(w, shortReply)
	case "node":
		_, _ = io.WriteString(w, h.node)
	case "long":
		part := make([]byte, 32<<10)
		for left := longReply; left > 0; left -= len(part) {
			_, _ = w.Write(part[:min(left, len(part))])
		}
	case "events":
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "data: hello\n\n")
		_ = http.NewResponseController(w).Flush()
		select {
		case <-h.stopping:
		case <-r.Context().Done():
		}
	case "socket":
		h.serveWebSocket(w, r)
	}
}

// serveWebSocket sends messages until the task stops or the client has gone.
func (h responder) serveWebSocket(w http.ResponseWriter, r *http.Request) {
	sum := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11")) // RFC 6455
	w.Header().Set("Sec-WebSocket-Accept", base64.StdEncoding.EncodeToString(sum[:]))
	w.Header().Set("Connection", "Upgrade")
	w.Header().Set("Upgrade", "websocket")
	w.WriteHeader(http.StatusSwitchingProtocols)
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	for tick := time.Tick(500 * time.Millisecond); err == nil; {
		select {
		case <-tick:
			_, err = io.WriteString(conn, "\x81\x02hi")
		case <-h.stopping:
			_, _ = io.WriteString(conn, "\x88\x02\x03\xe9")
			return
		}
	}
}
