package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/metrics"
	"github.com/oarlock/oarlock/transport/secure"
)

// httpPortOffset is the distance from the cluster port to the default HTTP port.
const httpPortOffset = 1000

// A webServer is the HTTP side of the serve command.
type webServer struct {
	listener net.Listener
	url      string
	admin    admin.Options
	log      hclog.Logger
}

func (r *run) listenHTTP(o *serveFlags, log hclog.Logger) (_ *webServer, err error) {
	w := &webServer{log: log}
	w.admin.Audit = slog.New(slog.NewTextHandler(escapingWriter{r.cmd.ErrOrStderr()}, nil))
	if r.json {
		w.admin.Audit = slog.New(slog.NewJSONHandler(r.cmd.ErrOrStderr(), nil))
	}
	if w.admin.Authorize, err = r.authorizer(); err != nil {
		return nil, err
	}
	secured, err := o.httpsConfig()
	if err != nil {
		return nil, err
	}
	w.listener, err = net.Listen("tcp", cmp.Or(o.listen, defaultListen(o.config.Bind)))
	if err != nil && o.listen == "" { // A port that the user did not ask for must not keep a replica down.
		log.Warn("cannot use the default HTTP port: set --listen", "err", err)
		w.listener, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		return nil, fmt.Errorf("--listen: %w", err)
	}
	addr := w.listener.Addr().(*net.TCPAddr)
	w.url = "http://" + addr.String()
	if secured != nil {
		w.listener, w.url = tls.NewListener(w.listener, secured), "https://"+addr.String()
	} else if w.admin.Authorize != nil && !addr.IP.IsLoopback() {
		log.Warn("the admin token travels in plaintext: set --listen-cert-file")
	}
	return w, nil
}

func defaultListen(bind string) string {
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

// authorizer returns nil if there is no admin token.
func (r *run) authorizer() (admin.Authorizer, error) {
	switch token, err := r.readToken(r.tokenFile); {
	case err != nil:
		return nil, fmt.Errorf("read the admin token: %w", err)
	case token == "" && r.tokenFile == "":
		return nil, nil
	case !regexp.MustCompile(`^[!-~]{16,}$`).MatchString(token):
		return nil, errors.New("the admin token must be at least 16 visible ASCII characters: make one with keygen")
	default:
		return admin.BearerTokens(map[string]admin.Access{token: {User: "admin", Permissions: admin.AllPermissions()}}), nil
	}
}

// httpsConfig returns nil for plain HTTP. Each connection reads the files, so a renewed certificate
// needs no restart.
func (o *serveFlags) httpsConfig() (*tls.Config, error) {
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

// serve serves the node until stop is called. The channel delivers a failure of the listener.
func (w *webServer) serve(n *node.Node) (failed <-chan error, stop func()) {
	collector, registry := metrics.New(n, nil), prometheus.NewRegistry()
	registry.MustRegister(collector, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux := http.NewServeMux()
	for _, probe := range []string{"/livez", "/readyz", "/startupz"} {
		mux.Handle(probe, n.Handler())
	}
	mux.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.Handle("/", admin.Handler(n, &w.admin))
	server := &http.Server{
		Handler: mux, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		ErrorLog: w.log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),
	}
	served := make(chan error, 1)
	go func() { // Stops when the server is closed; stop waits for it.
		defer close(served)
		served <- server.Serve(w.listener)
	}()
	return served, func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = server.Shutdown(ctx) // The node is closed, so requests only have their answers to send.
		server.Close()
		for range served { // Its error is http.ErrServerClosed.
		}
		collector.Close()
	}
}
