package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// seedCheckTimeout limits how long Open waits for the names in Config.Join.
const seedCheckTimeout = time.Second

var errRemoteSeed = errors.New("this node may only join loopback addresses: " +
	"to join other machines, set Secret and a Bind address that they can reach")

// Lookup returns the resolver for seed names. If the node is restricted to loopback, the resolver
// drops all other addresses, and fails if none remain.
func Lookup(rt *base.Runtime) func(ctx context.Context, host string) ([]string, error) {
	if !rt.Config.LoopbackOnly {
		return rt.Env.Lookup
	}
	return func(ctx context.Context, host string) ([]string, error) {
		all, err := rt.Env.Lookup(ctx, host)
		local := slices.DeleteFunc(slices.Clone(all), func(h string) bool { return !IsLoopback(h) })
		if err == nil && len(local) == 0 {
			err = fmt.Errorf("the name resolves to %s, but %w", strings.Join(all, ", "), errRemoteSeed)
		}
		return local, err
	}
}

// CheckSeeds rejects the names in Config.Join that lead away from a node that is restricted to
// loopback. A name that does not resolve in time passes, and Lookup restricts it later.
func CheckSeeds(ctx context.Context, rt *base.Runtime) error {
	if !rt.Config.LoopbackOnly {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, seedCheckTimeout)
	defer cancel()
	errs := syncx.Map(rt.Config.Join, func(seed string) error {
		host, _, _ := net.SplitHostPort(seed) // validated by Open
		if IsLoopback(host) {
			return nil
		}
		if _, err := Lookup(rt)(ctx, host); errors.Is(err, errRemoteSeed) {
			return fmt.Errorf("%w: Config.Join has %q: %w", base.ErrInvalid, seed, err)
		}
		return nil
	})
	return errors.Join(errs...)
}

// IsLoopback reports whether host is localhost or a loopback IP address.
func IsLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.Unmap().IsLoopback()
}
