package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/bootstrap"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

// A guest is the node of lock and once. See base.Config.Guest.
type guest struct {
	*node.Node
	hasCredentials bool
}

func openGuest(ctx context.Context, c node.Config) (*guest, error) {
	if strings.Trim(strings.Join(c.Join, ""), ", ") == "" {
		return nil, errors.New("no cluster is selected: set OARLOCK_JOIN or --join to the cluster port of a node")
	}
	// No node ever connects to a guest, so its port stays on loopback.
	c.Name, c.NoReplicas, c.Bind = "guest", true, "127.0.0.1:0"
	hasCredentials := c.Secret != nil || c.TLS != nil
	if c.Insecure || hasCredentials {
		c.Advertise = "guest.invalid:0"
	} else if hasRemoteSeed(ctx, c.Join) {
		return nil, errors.New("--join names another machine: give --secret-file, or --insecure for a cluster without a secret")
	}
	n, err := bridge.OpenGuest(ctx, fmt.Sprintf("%s[%d]", settings.HostName(), os.Getpid()), c)
	if err != nil {
		return nil, err
	}
	return &guest{Node: n.(*node.Node), hasCredentials: hasCredentials}, nil
}

// hasRemoteSeed reports whether a seed has only addresses beyond loopback. node.Open refuses that too,
// but with advice for a node that peers must reach.
func hasRemoteSeed(ctx context.Context, join []string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return slices.ContainsFunc(settings.SeedAddresses(join), func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		ips, err := net.DefaultResolver.LookupHost(ctx, host)
		return err == nil && !slices.ContainsFunc(ips, bootstrap.IsLoopback)
	})
}

// unreachable explains why no session could be opened in time.
func (g *guest) unreachable(after time.Duration, err error) error {
	status := g.Status()
	if status.Cluster != "" {
		return fmt.Errorf("the shard's owner did not answer within %v: %w", after, err)
	}
	err = fmt.Errorf("found no cluster within %v", after)
	for _, s := range status.SeedErrors {
		err = fmt.Errorf("%w\n--join %s: %s", err, s.Addr, s.Err)
	}
	// A node with a secret closes a plaintext connection without an answer. Only the text of that error is known.
	hungUp := func(s node.SeedError) bool {
		return regexp.MustCompile(`reset by peer|broken pipe|EOF`).MatchString(s.Err)
	}
	if !g.hasCredentials && slices.ContainsFunc(status.SeedErrors, hungUp) {
		err = fmt.Errorf("%w\nthe cluster probably has a secret or TLS, and this command has neither: set OARLOCK_SECRET or --secret-file", err)
	}
	if len(status.Members) > 1 {
		err = fmt.Errorf("%w\nthe nodes have not formed a cluster yet, or cannot be reached at the addresses that they advertise", err)
	}
	return err
}
