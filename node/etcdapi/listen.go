package etcdapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi/internal/portmux"
)

const (
	// drainTime is how long a shutdown waits for requests. Streams never end by themselves.
	drainTime     = 2 * time.Second
	headerTimeout = 10 * time.Second
)

// ListenOptions configures [Server.Listen]. A nil pointer selects plaintext on loopback.
type ListenOptions struct {
	// TLS protects the port. Beyond loopback it must have ClientCAs, and ClientAuth must be
	// tls.RequireAndVerifyClientCert. Every accepted client has full access to the keyspace.
	TLS *tls.Config
	// Insecure allows any address without TLS or without client certificates. Whoever reaches the
	// port can then read and change the keyspace.
	Insecure bool
	// Advertise is the URL that MemberList gives to clients, such as "https://db1.example.com:2379".
	// Empty means the listener's address, with the node's host in place of a wildcard.
	Advertise string
}

// Listen serves gRPC, etcd's JSON gateway, /version and /health at a TCP address, and returns that
// address. It does not block. Until the node has reached the shard's owner, the listener answers only
// /health. When the node shuts down, the listener sends its clients to other nodes, and gives their
// requests 2 s to finish.
//
// Listen returns node.ErrInvalid if the options do not protect the address, node.ErrClosed if the
// server is closed or the node is shutting down, and the errors of net.Listen.
func (s *Server) Listen(address string, o *ListenOptions) (net.Addr, error) {
	addr, err := s.listen(address, cmp.Or(o, &ListenOptions{}))
	if err != nil {
		return nil, fmt.Errorf("serve etcd's API at %q: %w", address, err)
	}
	return addr, nil
}

func (s *Server) listen(address string, o *ListenOptions) (net.Addr, error) {
	addr, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(o.checkSecurity(addr), o.checkAdvertise()); err != nil {
		return nil, err
	}
	handler, err := s.httpHandler()
	if err != nil {
		return nil, err
	}
	port, err := net.ListenTCP("tcp", addr)
	if err != nil {
		return nil, err
	}
	l := &listener{
		port: portmux.New(port, o.TLS, s.node.Logger()),
		grpc: s.service.NewServer(s.client),
		http: &http.Server{Handler: handler, ReadHeaderTimeout: headerTimeout, ErrorLog: s.node.Logger().StandardLogger(nil)},
	}
	// Both goroutines stop when the port is closed, which is their only error.
	l.serving.Go(func() { l.serveGRPC(s.service.Joined()) })
	l.serving.Go(func() { _ = l.http.Serve(l.port.HTTP1) })
	if err := s.add(l); err != nil {
		l.close()
		return nil, err
	}
	s.service.Advertise(cmp.Or(o.Advertise, s.urlOf(port.Addr().(*net.TCPAddr), o)))
	return port.Addr(), nil
}

// add ties the lifetime of a listener to the server and the node.
func (s *Server) add(l *listener) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return node.ErrClosed
	}
	remove, err := s.node.OnShutdown(l.drain)
	if err != nil {
		return err
	}
	context.AfterFunc(s.ctx, remove)
	s.listeners = append(s.listeners, l)
	return nil
}

func (s *Server) urlOf(addr *net.TCPAddr, o *ListenOptions) string {
	u := url.URL{Scheme: "http", Host: addr.String()}
	if o.TLS != nil {
		u.Scheme = "https"
	}
	if host, _, err := net.SplitHostPort(s.node.Addr()); err == nil && addr.IP.IsUnspecified() {
		u.Host = net.JoinHostPort(host, strconv.Itoa(addr.Port))
	}
	return u.String()
}

func (o *ListenOptions) checkSecurity(addr *net.TCPAddr) error {
	if c := o.TLS; c != nil {
		if len(c.Certificates) == 0 && c.GetCertificate == nil && c.GetConfigForClient == nil {
			return fmt.Errorf("%w: ListenOptions.TLS has no certificate", node.ErrInvalid)
		}
		// Without ClientCAs, a certificate of any public authority would do.
		if c.ClientAuth == tls.RequireAndVerifyClientCert && c.ClientCAs != nil {
			return nil
		}
	}
	if o.Insecure || addr.IP.IsLoopback() {
		return nil
	}
	return fmt.Errorf("%w: beyond loopback, TLS with client certificates is required: give ListenOptions.TLS "+
		"ClientCAs and RequireAndVerifyClientCert, or set ListenOptions.Insecure", node.ErrInvalid)
}

func (o *ListenOptions) checkAdvertise() error {
	u, err := url.Parse(o.Advertise)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if o.Advertise == "" || isHTTP && u.Host != "" {
		return nil
	}
	return fmt.Errorf("%w: the advertised URL is %q: give http://HOST:PORT or https://HOST:PORT", node.ErrInvalid, o.Advertise)
}

// A listener serves one port.
type listener struct {
	port    *portmux.Mux
	grpc    *grpc.Server
	http    *http.Server
	serving sync.WaitGroup
}

// serveGRPC completes no handshake before the node has joined, so clients use their other endpoints.
func (l *listener) serveGRPC(joined <-chan struct{}) {
	select {
	case <-joined:
		_ = l.grpc.Serve(l.port.HTTP2)
	case <-l.port.Done():
	}
}

// drain refuses new requests, and waits a little for those in progress. It leaves the rest to close,
// because a request may wait for a commit until the node has stopped.
func (l *listener) drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	l.port.Close()
	go func() { // Stops in close at the latest.
		defer cancel()
		l.http.SetKeepAlivesEnabled(false)
		l.grpc.GracefulStop()
		_ = l.http.Shutdown(ctx) // close ends the remaining requests.
	}()
	<-ctx.Done()
	return nil
}

func (l *listener) close() {
	l.port.Close()
	_ = l.http.Close() // Only closing the port could fail.
	l.grpc.Stop()
	l.serving.Wait()
}
