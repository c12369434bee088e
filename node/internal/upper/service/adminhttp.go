package service

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	stdlog "log"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
	"github.com/oarlock/oarlock/transport/secure"
)

const (
	// httpPortOffset is the distance from the cluster port to the default HTTP port.
	httpPortOffset = 1000
	// DevListen is the default of --listen with --dev.
	DevListen = "127.0.0.1:8401"
)

// An adminServer serves the probes, the metrics, the admin API and the dashboard.
type adminServer struct {
	listener net.Listener
	url      string
	admin    admin.Options
	routes   opening
	ended    chan error // gets the result of the server
	serving  sync.WaitGroup
}

func (s *Service) listenAdmin() (_ *adminServer, err error) {
	o, log := s.Flags, s.Config.Logger
	w := &adminServer{admin: admin.Options{Audit: s.Audit}, ended: make(chan error, 1)}
	w.admin.Authorize, err = o.Authorizer(s.Input)
	if err != nil {
		return nil, o.Fatal(err)
	}
	secured, err := o.httpsConfig()
	if err != nil {
		return nil, o.Fatal(err)
	}
	w.listener, err = s.adminListener(o.listen)
	if err != nil {
		return nil, err
	}
	addr := w.listener.Addr().(*net.TCPAddr)
	w.url = "http://" + addr.String()
	if secured != nil {
		w.listener, w.url = tls.NewListener(w.listener, secured), "https://"+addr.String()
	} else if w.admin.Authorize != nil && !addr.IP.IsLoopback() {
		log.Warn("the admin token travels in plaintext: set --listen-cert-file")
	}
	w.admin.URL = strings.ReplaceAll(w.url, "%", "%25") // An IPv6 address may have a zone.
	if s.TrustLoopback && w.admin.Authorize == nil && addr.IP.IsLoopback() {
		w.admin.Authorize = authorizeLoopback
	}
	return w, nil
}

// authorizeLoopback trusts a request that names a loopback host. Listening on loopback is not enough,
// because a web page can point its own host name there.
func authorizeLoopback(r *http.Request) (admin.Access, error) {
	host := (&url.URL{Host: r.Host}).Hostname()
	if host == "localhost" || net.ParseIP(host).IsLoopback() {
		return admin.Access{User: "dev", Permissions: admin.AllPermissions()}, nil
	}
	return admin.Access{Permissions: []admin.Permission{admin.PermStatus}}, nil
}

// adminListener listens at the value of --listen, or else at its default.
func (s *Service) adminListener(given string) (net.Listener, error) {
	l, err := s.Listen("--listen", cmp.Or(given, s.DefaultListen, DefaultListen(s.Config.Bind)))
	if err != nil && given == "" { // A port that the user did not ask for must not keep a replica down.
		s.Config.Logger.Warn("cannot use the default HTTP port: set --listen", "err", err)
		return s.Listen("--listen", "127.0.0.1:0")
	}
	return l, err
}

// Listen listens at the address of a flag.
func (s *Service) Listen(flag, addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		_, malformed := errors.AsType[*net.AddrError](err)
		return nil, s.Flags.fatalIf(malformed, fmt.Errorf("%s: %w", flag, err))
	}
	return l, nil
}

// DefaultListen returns the default of --listen for a value of --bind.
func DefaultListen(bind string) string {
	host, port, _ := net.SplitHostPort(bind) // node.Open reports a malformed address.
	if !net.ParseIP(host).IsLoopback() {
		host = "127.0.0.1"
	}
	number, _ := strconv.Atoi(port)
	if number != 0 {
		number += httpPortOffset
	}
	return net.JoinHostPort(host, strconv.Itoa(number))
}

// LocalURL returns the admin API of a service that has the same environment variables as this process,
// such as in the same container. Without any, it returns that of --dev.
func LocalURL() string {
	address := DevListen
	if bind := settings.Variable("bind"); bind != "" {
		address = DefaultListen(bind)
	}
	address = cmp.Or(settings.Variable("listen"), address)
	host, port, err := net.SplitHostPort(address)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		address = net.JoinHostPort("127.0.0.1", port)
	}
	if settings.Variable("listen-cert-file") != "" {
		return "https://" + address
	}
	return "http://" + address
}

// Authorizer returns nil if there is no admin token.
func (o *Flags) Authorizer(in *settings.Input) (admin.Authorizer, error) {
	switch token, err := in.ReadToken(o.tokenFile); {
	case err != nil:
		return nil, fmt.Errorf("read the admin token: %w", err)
	case token == "" && o.tokenFile == "":
		return nil, nil
	case !regexp.MustCompile(`^[!-~]{16,}$`).MatchString(token):
		return nil, errors.New("the admin token must be at least 16 visible ASCII characters: make one with keygen")
	default:
		return admin.BearerTokens(map[string]admin.Access{token: {User: "admin", Permissions: admin.AllPermissions()}}), nil
	}
}

// httpsConfig returns nil for plain HTTP. Each connection reads the files, so a renewed certificate
// needs no restart.
func (o *Flags) httpsConfig() (*tls.Config, error) {
	if o.certFile == "" && o.keyFile == "" {
		return nil, nil
	}
	read := func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		pair, err := secure.ReadKeyPair(o.certFile, cmp.Or(o.keyFile, o.certFile))
		return &pair, err
	}
	if _, err := read(nil); err != nil {
		return nil, fmt.Errorf("--listen-cert-file: %w", err)
	}
	return &tls.Config{GetCertificate: read}, nil
}

// NewServer returns an HTTP server that writes to a node's log, and drops connections that stay silent.
func NewServer(log hclog.Logger, h http.Handler) *http.Server {
	return &http.Server{
		Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		ErrorLog: stdlog.New(serverLog{log}, "", 0),
	}
}

// A serverLog receives the messages of net/http. Most are about faults of clients, and are warnings.
type serverLog struct{ log hclog.Logger }

func (l serverLog) Write(p []byte) (int, error) {
	message := strings.TrimSpace(string(p))
	_, text, _ := strings.Cut(message, ": ") // The text follows "http" or "http2".
	if strings.HasPrefix(text, "panic serving") {
		l.log.Error(message)
	} else {
		l.log.Warn(message)
	}
	return len(p), nil
}

// serve serves the routes until stop is called.
func (w *adminServer) serve(log hclog.Logger) (stop func()) {
	mux := http.NewServeMux() // It redirects paths that are not clean.
	mux.Handle("/", &w.routes)
	server := NewServer(log, mux)
	server.BaseContext = func(net.Listener) context.Context {
		return context.WithValue(context.Background(), bridge.ConfiguredByFlags{}, true)
	}
	w.serving.Go(func() { w.ended <- server.Serve(w.listener) }) // Stops when the server is closed.
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = server.Shutdown(ctx) // The node is closed, so requests only have their answers to send.
		server.Close()
		w.serving.Wait()
	}
}

// attach lets an open node answer the requests. A failure of the listener, even an earlier one, stops the service.
func (w *adminServer) attach(i *Instance) {
	w.routes.finish(i)
	w.serving.Go(func() { i.failServing(w.listener, <-w.ended) }) // Stops when the server is closed.
}
