package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/upper/service"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

const (
	// probeTimeout is below the 5 s that ECS gives a health check by default.
	probeTimeout   = 4 * time.Second
	maxProbeReason = 2048 // bytes
)

func (a *app) probeCommand() *cobra.Command {
	return a.local(&cobra.Command{
		Use:   "probe live|ready|started",
		Short: "Ask a probe of the local process, for a container's health check",
		Long: `Ask /livez, /readyz or /startupz of the local process. The exit code is 0 if the
probe passes, and otherwise 1. The command needs no token, and gives up after 4 s.
/startupz may take 10 s to give a reason, so add --timeout 15s to see that reason.
It asks the first address that is set: --url, OARLOCK_LISTEN, OARLOCK_URL, or the
default of --listen for OARLOCK_BIND.`,
		Args:      cobra.ExactArgs(1),
		ValidArgs: []string{"live", "ready", "started"},
	}, func(r *run) error {
		name := r.arg(0)
		route, ok := map[string]string{"live": "livez", "ready": "readyz", "started": "startupz"}[name]
		if !ok {
			return fmt.Errorf("unknown probe %q: give live, ready or started", name)
		}
		if err := r.askProbe(route); err != nil {
			return err
		}
		return r.done("The probe %v passes.", name)
	})
}

func (r *run) askProbe(route string) error {
	if err := r.checkSettings("listen", "bind"); err != nil {
		return err
	}
	addresses := splitAddresses(r.probeAddress())
	if len(addresses) != 1 {
		return errors.New("a probe is for one process: give its address with --url or OARLOCK_LISTEN")
	}
	u, err := parseAddress(addresses[0], "http")
	if err != nil {
		return err
	}
	client, err := r.probeClient(addresses[0])
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // A login page must not pass.
	ctx, cancel := context.WithTimeout(r.ctx, cmp.Or(r.timeout, probeTimeout))
	defer cancel()
	target := u.JoinPath(route).String()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil { // Its outer error repeats the URL, which may have a user's name.
		return fmt.Errorf("no answer from %s: %w", printable.URL(target), errors.Unwrap(err))
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, maxProbeReason)) // The status alone is a result.
	return fmt.Errorf("%s answered with status %d: %s", printable.URL(target), resp.StatusCode, strings.TrimSpace(string(reason)))
}

// probeAddress prefers OARLOCK_LISTEN to OARLOCK_URL, which may lead to other nodes.
func (r *run) probeAddress() string {
	if settings.Variable("listen") != "" {
		return cmp.Or(r.url, service.LocalURL())
	}
	return cmp.Or(r.url, settings.ListVariable("url"), r.opts.URL, service.LocalURL())
}

// probeClient returns a copy of the client for an address. The local process is asked without a proxy. Its
// certificate is not checked, because a certificate rarely names loopback, and the request has no secret.
func (r *run) probeClient(address string) (http.Client, error) {
	if address == service.LocalURL() && r.opts.HTTP == nil {
		return http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}, nil
	}
	client, err := r.httpClient()
	if err != nil {
		return http.Client{}, err
	}
	return *client, nil
}
