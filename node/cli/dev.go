package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/upper/service"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

const devReadyTimeout = 2 * time.Minute

const devConsoleHelp = `Type a command to try a failure: kill NODE, stop NODE, start NODE, or quit.
Starting a new name adds a node. Ctrl-C stops the cluster.`

// devOptions are the flags of the dev command.
type devOptions struct {
	listen, dir, logLevel string
	nodes, shards         int
	demo                  bool
}

func (a *app) devCommand() *cobra.Command {
	var o devOptions
	cmd := a.local(&cobra.Command{
		Use:   "dev",
		Short: "Run a local cluster with the dashboard",
		Long: `Run a cluster of three nodes in this process, on loopback, and print the address of
its dashboard. Its data is deleted at the end, unless --dir is set.

` + devConsoleHelp,
	}, func(r *run) error { return r.dev(o) })
	f := cmd.Flags()
	f.StringVar(&o.listen, "listen", "127.0.0.1:0", "serve the dashboard at this loopback `ADDRESS`; port 0 picks a free port")
	f.StringVar(&o.dir, "dir", "", "keep the nodes' data in `DIR`, as node-1, node-2 and so on")
	f.IntVar(&o.nodes, "nodes", 3, "number of nodes")
	f.IntVar(&o.shards, "shards", 0, "number of shards of a new cluster (default 16)")
	f.BoolVar(&o.demo, "demo", false, "run a sample service with tasks, a loop, entities, records, locks, jobs and a schedule")
	f.StringVar(&o.logLevel, "log-level", "error", "`LEVEL` of the nodes' log: debug, info, warn, error or off")
	return cmd
}

func (r *run) dev(o devOptions) (err error) {
	interrupted, restore := service.OutliveTerminal(r.ctx)
	r.atEnd(restore)
	r.ctx = interrupted
	level := hclog.LevelFromString(o.logLevel)
	switch {
	case level == hclog.NoLevel:
		return fmt.Errorf("--log-level %q: give debug, info, warn, error or off", o.logLevel)
	case o.nodes < 1 || o.nodes > maxDevNodes:
		return fmt.Errorf("--nodes %d: give 1 to %d", o.nodes, maxDevNodes)
	}
	if err := settings.CheckDir(o.dir); err != nil {
		return err
	}
	listener, err := listenOnLoopback(o.listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	if o.dir == "" {
		o.dir, err = os.MkdirTemp("", "oarlock-dev-")
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	}
	token, log := string(node.GenerateSecret()), printable.Writer{W: r.cmd.ErrOrStderr()}
	c := newDevCluster(o, hclog.New(&hclog.LoggerOptions{Level: level, Output: log}), &admin.Options{
		Authorize: admin.BearerTokens(map[string]admin.Access{token: {User: "dev", Permissions: admin.AllPermissions()}}),
		Audit:     slog.New(slog.NewTextHandler(log, nil)),
	})
	c.url = "http://" + listener.Addr().String()
	defer func() { err = errors.Join(err, c.close()) }()
	ctx, cancel := context.WithTimeout(r.ctx, devReadyTimeout)
	defer cancel()
	r.log.line("Starting a cluster in %v", o.dir)
	if err := c.open(ctx); err != nil {
		return err
	}

	server := &http.Server{Handler: c, ReadHeaderTimeout: 10 * time.Second}
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }() // Stops when the server is closed.
	defer server.Close()
	r.announce(c.url, token, c.addrs())
	if o.demo {
		r.log.line(`The demo's task "weather" fails on purpose, so that you can try to repair or pause a task.`)
		r.log.line(`So does the key "customer-042" of its loop "invoices", which is reported within a minute.`)
	}
	r.log.jobHold(c.running()[0].JobsHeld())
	return r.devConsole(c, served)
}

// listenOnLoopback refuses other addresses, because the token would travel in plaintext.
func listenOnLoopback(address string) (net.Listener, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil || host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return nil, fmt.Errorf("--listen %q: give a loopback address and a port, such as 127.0.0.1:8080", address)
	}
	return net.Listen("tcp", address)
}

func (r *run) announce(url, token string, join []string) {
	dashboard := url + "/#token=" + token
	// The JSON takes one line, so that a script can read it while the command keeps running.
	if r.json {
		_ = r.out.printJSON(map[string]any{"url": url, "token": token, "dashboard": dashboard, "join": join}, "")
		return
	}
	r.out.line(`
Dashboard:  %v
Metrics:    %v/metrics
One node:   %v/nodes/node-1
Join:       %v

In another terminal:

  export OARLOCK_URL=%v OARLOCK_TOKEN=%v
  %v status

%v`, dashboard, url, url, strings.Join(join, ","), url, token, r.cmd.Parent().CommandPath(), safe(devConsoleHelp))
}

// devConsole runs the commands that are typed, until the end of the command or of the server. The
// end of the input does not stop the cluster, which may be running in the background.
func (r *run) devConsole(c *devCluster, served <-chan error) error {
	lines, done := make(chan string), make(chan struct{})
	defer close(done)
	if !inBackground(r.in) {
		go func() { // Stops at the end of the input, or at the first line after the console has ended.
			for s := bufio.NewScanner(r.in); s.Scan(); {
				select {
				case lines <- s.Text():
				case <-done:
					return
				}
			}
		}()
	}
	for {
		select {
		case <-r.ctx.Done():
			return nil
		case err := <-served:
			return err
		case line := <-lines:
			verb, name, _ := strings.Cut(strings.TrimSpace(line), " ")
			if verb == "quit" || verb == "exit" {
				return nil
			}
			if verb != "" {
				r.devDo(c, verb, strings.TrimSpace(name))
			}
		}
	}
}

func (r *run) devDo(c *devCluster, verb, name string) {
	var (
		done string
		err  error
	)
	switch verb {
	case "kill":
		done, err = "Killed", c.stop(r.ctx, name, false)
	case "stop":
		done, err = "Stopped", c.stop(r.ctx, name, true)
	case "start":
		done, err = "Started", c.start(r.ctx, name, node.Config{})
	default:
		r.log.line("%v", safe(devConsoleHelp))
		return
	}
	if err != nil {
		r.log.line("Error: %v", safe(printable.Escape(err.Error())))
		return
	}
	r.log.line("%v %v.", done, name)
}
