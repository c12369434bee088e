package cli

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/printable"
)

const (
	// headStart is how long a node is asked alone before the next one is asked too.
	headStart = 500 * time.Millisecond
	// probeGrace is how long the other nodes may take once one has reported an unavailable cluster.
	probeGrace = 2 * time.Second
)

// splitAddresses splits a list at commas and whitespace, except for those inside a password, a path
// or a token.
func splitAddresses(list string) (addresses []string) {
	certain := regexp.MustCompile(`^(\w+://|[^/@]+:\d+(/|$))`)
	onlyHost := regexp.MustCompile(`^(\w+://)?([\w.-]+|\[.*\])(:\d+)?$`)
	for _, m := range regexp.MustCompile(`([,\s]*)([^,\s]+)`).FindAllStringSubmatch(list, -1) {
		word, last := base.Unquote(m[2]), len(addresses)-1
		startsAddress := last < 0 || certain.MatchString(word) || !strings.Contains(word, "@") && onlyHost.MatchString(addresses[last])
		if startsAddress {
			addresses = append(addresses, word)
		} else {
			addresses[last] += m[0]
		}
	}
	return addresses
}

// A probe is one node's answer to a request for the status.
type probe struct {
	client      *admin.Client
	unavailable bool
	err         error
}

// chooseNode sets r.client to a node that answers, and prefers one that reaches every shard. It
// only reads, so a change is never sent to two nodes.
func (r *run) chooseNode() error {
	r.client = r.clients[0]
	if len(r.clients) == 1 {
		return nil
	}
	chosen, err := ask(r, r.probeNodes)
	if err == nil {
		r.client = chosen
	}
	return err
}

func (r *run) probeNodes(ctx context.Context) (fallback *admin.Client, err error) {
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	probes, waiting := make(chan probe, len(r.clients)), slices.Clone(r.clients)
	for answers := 0; answers < len(r.clients); {
		if len(waiting) > 0 {
			c := waiting[0]
			waiting = waiting[1:]
			probing.Go(func() { // Stops with ctx.
				s, err := c.Status(ctx)
				probes <- probe{c, s.Verdict == node.VerdictUnavailable, err}
			})
		}
		select {
		case <-time.After(headStart):
		case p := <-probes:
			answers++
			switch {
			// A node that forbids the status is still usable, because the command may need only another
			// permission.
			case p.err != nil && !errors.Is(p.err, admin.ErrForbidden):
				err = errors.Join(err, fmt.Errorf("%s: %w", printable.URL(p.client.URL), p.err))
			case !p.unavailable:
				return p.client, nil
			case fallback == nil:
				fallback = p.client
				time.AfterFunc(probeGrace+headStart*time.Duration(len(waiting)), cancel)
			}
		}
	}
	if fallback != nil {
		return fallback, nil
	}
	return nil, fmt.Errorf("none of the %d nodes can be used:\n%w", len(r.clients), err)
}
