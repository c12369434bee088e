package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"strconv"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
	"golang.org/x/sync/errgroup"
)

// writeTimeout disconnects a visitor who has stopped reading.
const writeTimeout = 5 * time.Second

// ServeHTTP serves one visitor's WebSocket. The parameter "after" is the number of the last message that
// the visitor has seen.
func (r *room) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	after, err := strconv.Atoi(cmp.Or(request.FormValue("after"), "0"))
	if err != nil {
		http.Error(w, "after must be the number of a message", http.StatusBadRequest)
		return
	}
	conn, err := websocket.Accept(w, request, nil)
	if err != nil {
		return // Accept has answered.
	}
	conn.SetReadLimit(maxMessageSize)
	// Both goroutines stop when the connection ends. The visitor reconnects after any error.
	group, ctx := errgroup.WithContext(request.Context())
	group.Go(func() error { return r.receive(ctx, conn) })
	group.Go(func() error { return r.send(ctx, conn, after) })
	_ = group.Wait()
	_ = conn.CloseNow()
}

// receive passes the visitor's messages to the room.
func (r *room) receive(ctx context.Context, conn *websocket.Conn) error {
	for {
		var m message
		if err := wsjson.Read(ctx, conn, &m); err != nil {
			return err
		}
		m.ID = cmp.Or(m.ID, rand.Text())
		select {
		case r.incoming <- m:
		case <-r.stopping:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// send passes the room's messages to the visitor. It closes the connection when the room stops, because
// the room's next run waits for this request.
func (r *room) send(ctx context.Context, conn *websocket.Conn, after int) error {
	for {
		h := r.history.Load()
		for _, m := range h.messages {
			if m.Number <= after {
				continue
			}
			if err := write(ctx, conn, m); err != nil {
				return err
			}
			after = m.Number
		}
		select {
		case <-h.outdated:
		case <-r.stopping:
			return conn.Close(websocket.StatusServiceRestart, "the room is restarting")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func write(ctx context.Context, conn *websocket.Conn, m message) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return wsjson.Write(ctx, conn, m)
}
