//go:build unix

package main

import (
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"

	"github.com/oarlock/oarlock/node/fence"
)

// account is the resource that the lock protects. A client reads the balance, computes a new
// balance, and writes it.
type account struct {
	mu      sync.Mutex // guards balance
	balance int
}

func (a *account) get() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.balance
}

func (a *account) read(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, a.get()) }

func (a *account) write(w http.ResponseWriter, r *http.Request) {
	balance, err := strconv.Atoi(r.FormValue("balance"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.balance = balance
}

// handler serves the account. If fenced is set, it rejects any request whose token is lower than
// the highest token seen. Reads are fenced too: a read registers its token, so an older holder
// cannot write between that read and the write that follows.
func (a *account) handler(fenced bool) http.Handler {
	var read, write http.Handler = http.HandlerFunc(a.read), http.HandlerFunc(a.write)
	if fenced {
		check := fence.HTTP{Resource: func(r *http.Request) string { return r.URL.Path }, Guard: &fence.Guard{}}
		read, write = check.Handler(read), check.Handler(write)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /account", read)
	mux.Handle("PUT /account", write)
	return mux
}

// A bank is an HTTP server on the loopback interface.
type bank struct {
	server http.Server
	url    string
	served chan struct{} // closed when the server has stopped
}

func openBank(a *account, fenced bool) (*bank, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("open the bank: %w", err)
	}
	b := &bank{url: "http://" + l.Addr().String() + "/account", served: make(chan struct{})}
	b.server.Handler = a.handler(fenced)
	go func() { // stops when close is called
		defer close(b.served)
		_ = b.server.Serve(l) // the error only says that the server was closed
	}()
	return b, nil
}

func (b *bank) close() {
	_ = b.server.Close()
	<-b.served
}
