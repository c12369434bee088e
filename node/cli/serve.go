package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
)

// serveFlags are the flags of the serve command.
type serveFlags struct {
	joinFlags
	listen, certFile, keyFile string
	shutdownTimeout           time.Duration
	fatalCode                 uint8
}

func (a *app) serveCommand() *cobra.Command {
	var o serveFlags
	cmd := a.local(&cobra.Command{
		Use:   "serve",
		Short: "Run a node without user code",
		Long: `Run a node that stores replicas, and serve its probes, metrics, admin API and dashboard.
SIGTERM, SIGHUP or Ctrl-C shuts it down gracefully, and a second Ctrl-C ends it at once.

Without an admin token, the API shows the cluster's status and changes nothing.
A flag takes precedence over its environment variable.`,
	}, func(r *run) error { return r.serve(&o) })
	o.define("info")
	f, c := o.set, &o.config
	f.StringVar(&c.Name, "name", "", "the node's `NAME` (default the host name)")
	f.StringVar(&c.Dir, "dir", "", "keep the node's data in `DIR`")
	f.StringVar(&c.Bind, "bind", "", "`HOST:PORT` of the cluster port, for TCP and UDP")
	f.StringVar(&c.Advertise, "advertise", "", "`HOST:PORT` at which peers reach this node (default the address that leads to --join)")
	f.StringVar(&c.Zone, "zone", "", "the node's failure `DOMAIN`")
	c.Tags = map[string]string{}
	f.Var(tagsFlag(c.Tags), "tags", "`KEY=VALUE` pairs, separated by commas")
	f.IntVar(&c.Bootstrap, "bootstrap", 0, "create a cluster when `N` nodes with this flag have met")
	f.IntVar(&c.Shards, "shards", 0, "number of shards of a new cluster (default 16)")
	f.IntVar(&c.Replicas, "replicas", 0, "replicas of each shard of a new cluster (default 3)")
	f.IntVar(&c.Weight, "weight", 0, "the node's relative share of replicas (default 1)")
	f.IntVar(&c.MaxMoves, "max-moves", 0, "number of shards whose replicas may move at one time (default 4)")
	f.IntVar(&c.History, "history", 0, "revisions that each shard retains (default 100000)")
	f.Int64Var(&c.HistoryBytes, "history-bytes", 0, "size limit of each shard's history (default a share of the volume)")
	f.Uint32Var(&c.MaxFormat, "max-format", 0, "hold the cluster at this format `VERSION`")
	f.BoolVar(&c.Ephemeral, "ephemeral", false, "the directory is lost when the node ends")
	f.BoolVar(&c.NoReplicas, "no-replicas", false, "store nothing; --dir is then optional")
	f.BoolVar(&c.JoinUnnamed, "join-unnamed", false, "join a cluster that has no name yet")
	f.DurationVar(&c.ElectionTimeout, "election-timeout", 0, "how long a Raft leader may be silent (default 1s, and more while most nodes are slow)")
	f.DurationVar(&c.MaxOwnerLease, "max-owner-lease", 0, "ceiling of the lease while most nodes are slow (default 15s)")
	f.DurationVar(&c.OwnerLease, "owner-lease", 0, "lease of a shard's owner (default 0.8 election timeouts)")
	f.DurationVar(&c.ReplaceAfter, "replace-after", 0, "rebuild the replicas of a node that is absent this long (default 5m)")
	f.DurationVar(&c.StallTimeout, "stall-timeout", 0, "how long the disk may hang (default 5s)")
	f.DurationVar(&o.shutdownTimeout, "shutdown-timeout", 25*time.Second, "limit of the graceful shutdown")
	f.Uint8Var(&o.fatalCode, "fatal-exit-code", ExitError, "exit with `CODE` if a restart cannot help: a setting is wrong, or the node was removed")
	f.StringVar(&o.listen, "listen", "", "serve HTTP at `HOST:PORT` (default loopback, at the cluster port plus 1000)")
	f.StringVar(&o.certFile, "listen-cert-file", "", "serve HTTPS with the certificate in `FILE`")
	f.StringVar(&o.keyFile, "listen-key-file", "", "key `FILE` for HTTPS")
	// These two replace the global flags, whose descriptions are for clients of the API.
	f.StringVar(&a.tokenFile, "token-file", "", "read the admin token from `FILE` instead of $OARLOCK_TOKEN")
	f.BoolVar(&a.json, "json", false, "write the log as JSON")
	o.addTo(cmd.Flags())
	return cmd
}

// check finds the mistakes that node.Open cannot.
func (o *serveFlags) check(r *run) error {
	switch {
	case o.shutdownTimeout <= 0:
		return fmt.Errorf("--shutdown-timeout %v: give a positive duration", o.shutdownTimeout)
	case r.caFile+r.certFile+r.keyFile != "":
		return errors.New("--ca-file, --cert-file and --key-file are for clients of the admin API: " +
			"use --tls-cert-file for the cluster port, or --listen-cert-file for HTTPS")
	}
	return checkDir(o.config.Dir)
}

func (r *run) serve(o *serveFlags) error {
	r.outliveTerminal()
	config, err := o.load(r)
	if err := cmp.Or(err, o.check(r)); err != nil {
		return o.fatalIf(true, err)
	}
	config.Name = cmp.Or(config.Name, hostName())
	if config.Advertise == "" {
		config.Advertise = chooseAdvertise(r.ctx, config)
	}
	// A mistake in the HTTP settings must show before the node joins a cluster.
	web, err := r.listenHTTP(o, config.Logger)
	if err != nil {
		_, network := errors.AsType[*net.OpError](err)
		_, malformed := errors.AsType[*net.AddrError](err)
		return o.fatalIf(!network || malformed, err)
	}
	defer web.listener.Close()
	n, err := node.Open(r.ctx, config)
	if err != nil {
		return o.fatalIf(isPermanent(err), o.explain(err))
	}
	failed, stop := web.serve(n)
	defer stop()
	config.Logger.Info("serving", "node", n.Name(), "addr", n.Addr(), "url", web.url)
	select {
	case <-n.Done():
		return o.fatalIf(isPermanent(n.Err()), errors.Join(n.Err(), n.Close()))
	case err = <-failed:
	case <-r.ctx.Done():
	}
	n.Logger().Info("shutting down") // This logger does not wait for a full pipe.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), o.shutdownTimeout)
	defer cancel()
	return errors.Join(err, n.Shutdown(ctx))
}

// A fatalError is an error of serve that a restart would repeat.
type fatalError struct {
	error
	code int
}

func (e *fatalError) Unwrap() error { return e.error }

func (o *serveFlags) fatalIf(fatal bool, err error) error {
	if fatal {
		return &fatalError{err, int(o.fatalCode)}
	}
	return err
}

// isPermanent reports whether a node's error needs an operator. A machine that has no address to
// advertise may only be waiting for its network.
func isPermanent(err error) bool {
	return errors.Is(err, node.ErrRemoved) || errors.Is(err, node.ErrForeignCluster) ||
		errors.Is(err, node.ErrInvalid) && !regexp.MustCompile(`Advertise( = "")?:`).MatchString(err.Error())
}
