// Kubernetes is the service that the manifests in this folder deploy. It works on the shards that
// its node owns, and serves probes, metrics, the admin API and the dashboard on one HTTP port.
//
// With "oarlock" as its first argument it runs the command-line tool instead, so that an image
// without a shell is enough to operate the cluster.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cli"
	"github.com/oarlock/oarlock/node/metrics"
)

// shutdownTimeout must be shorter than the pod's terminationGracePeriodSeconds.
const shutdownTimeout = 20 * time.Second

func main() {
	if len(os.Args) > 1 && os.Args[1] == "oarlock" {
		command := cli.New(nil)
		command.SetArgs(os.Args[2:])
		os.Exit(cli.ExitCode(command.Execute()))
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	config := node.Config{ClusterName: "app", Logger: node.SlogLogger(slog.Default())}
	flag.StringVar(&config.Name, "name", "", "the pod's name")
	flag.StringVar(&config.Dir, "dir", "", "the data directory, on the pod's own volume")
	flag.StringVar(&config.Bind, "bind", "127.0.0.1:7400", "the node's address, for TCP and UDP")
	flag.StringVar(&config.Advertise, "advertise", "", "the address at which other pods reach the node")
	flag.IntVar(&config.Bootstrap, "bootstrap", 0, "the number of nodes that create the cluster; 0 once it exists")
	flag.IntVar(&config.Shards, "shards", 16, "permanent: at least twice the largest number of pods")
	join := flag.String("join", "", "the name and port of the headless Service")
	httpAddr := flag.String("http", "127.0.0.1:8080", "the address of probes, metrics and the admin API")
	secrets := flag.String("secrets", "", "the folder with the files secret and admin-token")
	flag.Parse()
	config.Join = []string{*join}

	var err error
	if config.Secret, err = node.ReadSecret(filepath.Join(*secrets, "secret")); err != nil {
		return err
	}
	token, err := node.ReadSecret(filepath.Join(*secrets, "admin-token"))
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", *httpAddr)
	if err != nil {
		return err
	}
	n, err := node.Open(ctx, config)
	if err != nil {
		return err
	}
	defer n.Close()
	collector := metrics.New(n, nil)
	defer collector.Close()
	prometheus.MustRegister(collector)

	mux := http.NewServeMux()
	mux.Handle("/", n.Handler())
	mux.Handle("/metrics", promhttp.Handler())
	mux.Handle("/admin/", admin.Handler(n, &admin.Options{
		Authorize: admin.BearerTokens(map[string]admin.Access{
			string(token): {User: "operator", Permissions: admin.AllPermissions()},
		}),
	}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	defer server.Close()

	failed := make(chan error, 2)
	go func() { failed <- server.Serve(listener) }()                 // stops when the server closes
	go func() { failed <- n.Own(context.Background(), nil, work) }() // stops with the node
	select {
	case <-ctx.Done():
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		return n.Shutdown(ctx)
	case err := <-failed:
		return errors.Join(err, n.Err())
	}
}

// work stands for the service's job on one shard. It runs in one pod at a time.
func work(ctx context.Context, o node.Ownership) error {
	slog.Info("working", "shard", o.Shard().ID(), "token", o.Token())
	<-ctx.Done()
	return nil
}
