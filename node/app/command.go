package app

import (
	"cmp"
	"context"
	"net"

	"github.com/oarlock/oarlock/node/cli"
	"github.com/oarlock/oarlock/node/internal/upper/service"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

func isCommand(args []string) bool { return len(args) > 0 && args[0] == "oarlock" }

// runCommand runs the oarlock command.
func (o *Options) runCommand(ctx context.Context, args []string) error {
	cmd := cli.New(&cli.Options{URL: localURL()})
	cmd.SetArgs(args)
	cmd.SetOut(o.Stdout)
	cmd.SetErr(o.Stderr)
	return cmd.ExecuteContext(ctx)
}

// localURL returns the admin API of a service that has the same environment variables as this process,
// such as in the same container. Without any, it returns that of --dev.
func localURL() string {
	address := devListen
	if bind := settings.Variable("bind"); bind != "" {
		address = service.DefaultListen(bind)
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
