package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/upper/service"
)

// The exit codes that ExitCode returns. The commands lock and once have their own; see docs/scripts.md.
const (
	ExitOK          = 0
	ExitError       = 1 // the command failed, or was used wrongly
	ExitDegraded    = 2 // status found the cluster degraded
	ExitUnavailable = 3 // status found a shard without an owner, or no cluster
	ExitUnknown     = 4 // a change may or may not have been made
)

const defaultTimeout = 30 * time.Second

// Options configure the command. A nil pointer selects the defaults.
type Options struct {
	// Name is the name of the command. Empty means "oarlock".
	Name string
	// URL is where the admin handler is served, unless --url or OARLOCK_URL says otherwise. It
	// may list several nodes, separated by commas.
	URL string
	// HTTP sends the requests, for example with the service's own credentials. Nil means a client
	// that the TLS flags configure.
	HTTP *http.Client
}

// An app holds the options and the global flags of one command tree.
type app struct {
	opts Options

	url, tokenFile            string
	caFile, certFile, keyFile string
	timeout                   time.Duration
	json, yes                 bool
}

// New returns the root command. Pass the error of its Execute method to ExitCode.
func New(o *Options) *cobra.Command {
	a := &app{}
	if o != nil {
		a.opts = *o
	}
	root := group(cmp.Or(a.opts.Name, "oarlock"), "Operate an oarlock cluster")
	root.Long = `Operate an oarlock cluster through the admin API of any of its nodes.

Set OARLOCK_URL to the address of the API and OARLOCK_TOKEN to your token.
To try the commands, start a local cluster with the dev command.`
	f := root.PersistentFlags()
	f.StringVar(&a.url, "url", "", "`URL` of a node's admin API, or several separated by commas (default $OARLOCK_URL)")
	f.StringVar(&a.tokenFile, "token-file", "", "read the bearer token from `FILE` instead of $OARLOCK_TOKEN or $OARLOCK_TOKEN_FILE")
	f.StringVar(&a.caFile, "ca-file", "", "trust the authorities in `FILE` (default $OARLOCK_CA_FILE)")
	f.StringVar(&a.certFile, "cert-file", "", "client certificate `FILE` (default $OARLOCK_CERT_FILE)")
	f.StringVar(&a.keyFile, "key-file", "", "client key `FILE` (default $OARLOCK_KEY_FILE)")
	f.DurationVar(&a.timeout, "timeout", 0, "give up after this long (default 30s a request; none for long commands)")
	f.BoolVar(&a.json, "json", false, "print JSON")
	f.BoolVar(&a.yes, "yes", false, "do not ask for confirmation")

	section := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, c := range commands {
			c.GroupID = title
			root.AddCommand(c)
		}
	}
	section("Cluster", a.statusCommand(), a.waitCommand(), a.probeCommand(), a.membersCommand(), a.shardsCommand(), a.planCommand(),
		a.eventsCommand(), a.drainCommand(), a.undrainCommand(), a.removeCommand(), a.setReplicasCommand(), a.upgradeCommand(), a.verifyCommand())
	section("Work", a.locksCommand(), a.leaderCommand(), affectedByHold(a.jobsCommand()), a.tasksCommand(), affectedByHold(a.loopsCommand()),
		a.poolsCommand(), affectedByHold(a.entitiesCommand()), affectedByHold(a.cronCommand()), a.servicesCommand(), a.whyCommand())
	section("Scripts", a.lockCommand(), a.onceCommand())
	section("Records", a.getCommand(), a.putCommand(), a.deleteCommand(), a.listCommand(), a.watchCommand())
	section("Backups", a.backupCommand(), a.inspectCommand(), a.salvageCommand(), a.restoreCommand(), a.recoverCommand(),
		affectedByHold(a.exportCommand()), affectedByHold(a.importCommand()))
	section("Setup", a.serveCommand(), a.devCommand(), a.keygenCommand(), a.forgetPlanCommand(), a.versionCommand())
	a.addVersionFlag(root)
	readDecimals(root)
	explainDashes(root)
	return root
}

// ExitCode returns the process's exit code for the error of a command.
func ExitCode(err error) int {
	var verdict *verdictError
	var exit *exitError
	var fatal *service.FatalError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &exit):
		return exit.code
	case errors.As(err, &fatal):
		return fatal.Code
	case errors.As(err, &verdict) && verdict.verdict == node.VerdictDegraded:
		return ExitDegraded
	case errors.As(err, &verdict):
		return ExitUnavailable
	case errors.Is(err, node.ErrUnknown):
		return ExitUnknown
	}
	return ExitError
}

// group returns a command that only has subcommands. Unlike cobra's default, it fails for a
// subcommand that does not exist, so that a script notices a typo.
func group(name, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short, Args: cobra.ArbitraryArgs, SuggestionsMinimumDistance: 2}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		cmd.SilenceUsage = true
		if similar := cmd.SuggestionsFor(args[0]); len(similar) > 0 {
			return fmt.Errorf("unknown command %q: did you mean %q?", args[0], similar[0])
		}
		return fmt.Errorf("unknown command %q: see %s --help", args[0], cmd.CommandPath())
	}
	cmd.AddCommand(commands...)
	return cmd
}

// A run is one execution of a command.
type run struct {
	*app
	console
	cmd  *cobra.Command
	ctx  context.Context // ends on an interrupt, or after --timeout
	args []string

	clients []*admin.Client // one for each address; nil in a local command
	client  *admin.Client   // the one that chooseNode has chosen

	stdinTaken bool
	cleanups   []func()
}

// atEnd defers f until the end of the command.
func (r *run) atEnd(f func()) { r.cleanups = append(r.cleanups, f) }

func (r *run) cleanUp() {
	for _, f := range slices.Backward(r.cleanups) {
		f()
	}
}

// local completes a command that needs no cluster.
func (a *app) local(cmd *cobra.Command, f func(*run) error) *cobra.Command {
	if cmd.Args == nil {
		cmd.Args = cobra.NoArgs
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		// Cobra has accepted the arguments, so the usage text would not explain a later error.
		cmd.SilenceUsage = true
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // A second interrupt ends the process.
		r := &run{app: a, console: newConsole(cmd), cmd: cmd, ctx: ctx, args: args}
		defer r.cleanUp()
		if a.timeout < 0 {
			return fmt.Errorf("--timeout %v is negative", a.timeout)
		}
		if a.timeout > 0 {
			var cancel context.CancelFunc
			r.ctx, cancel = context.WithTimeout(ctx, a.timeout)
			defer cancel()
		}
		if err := cmp.Or(f(r), r.out.err); err != nil {
			return &shownError{err}
		}
		return nil
	}
	return cmd
}

// remote completes a command that talks to the admin API.
func (a *app) remote(cmd *cobra.Command, f func(*run) error) *cobra.Command {
	if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	return a.local(cmd, func(r *run) error {
		if err := r.connect(); err != nil {
			return err
		}
		if err := r.chooseNode(); err != nil {
			return err
		}
		if r.client != r.clients[0] {
			r.log.line("Using %v", printable.URL(r.client.URL))
		}
		defer r.remindOfHold()
		return f(r)
	})
}

// ask makes one request of a kind that should be answered promptly.
func ask[T any](r *run, request func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(r.ctx, cmp.Or(r.timeout, defaultTimeout))
	defer cancel()
	return request(ctx)
}

// do is like ask for a request without a result.
func (r *run) do(request func(context.Context) error) error {
	_, err := ask(r, func(ctx context.Context) (struct{}, error) { return struct{}{}, request(ctx) })
	return err
}

// arg returns an optional argument, or "".
func (r *run) arg(i int) string {
	if i < len(r.args) {
		return r.args[i]
	}
	return ""
}

// A shownError is the error of a command, with a text that is safe for a terminal.
type shownError struct{ err error }

func (e *shownError) Unwrap() error { return e.err }

func (e *shownError) Error() string {
	// Further lines are indented, so that text from the cluster cannot pass for other output.
	text := strings.ReplaceAll(printable.Escape(e.err.Error()), "\n", "\n  ")
	if errors.Is(e.err, admin.ErrUnauthenticated) {
		text += "\nSet OARLOCK_TOKEN or --token-file to a valid token."
	}
	return text
}
