//go:build unix

package main

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node"
)

// Flags are the settings that change while the service runs. One record holds everything that a
// request needs, so the flags are read and written atomically.
type Flags struct {
	NewCheckout int    // percent of the customers that get the new checkout
	Banner      string // shown to all customers; empty means no banner
}

// The key prefix of all flags, and the key of the shop's flags.
const (
	prefix = "flags/"
	key    = prefix + "shop"
)

// flagsOf returns the handle through which every process reads and writes the flags.
func flagsOf(n *node.Node) node.Typed[Flags] {
	return node.Typed[Flags]{Shard: n.Shard("flags"), Validate: validate}
}

// validate rejects harmful values. It is called before each write. It is also called after each
// read, because another program may have written the record.
func validate(f Flags) error {
	if f.NewCheckout < 0 || f.NewCheckout > 100 {
		return fmt.Errorf("new checkout for %d %% of the customers, want 0 to 100", f.NewCheckout)
	}
	if len(f.Banner) > 40 {
		return fmt.Errorf("a banner of %d bytes, want 40 at most", len(f.Banner))
	}
	return nil
}

func (f Flags) String() string {
	banner := "no banner"
	if f.Banner != "" {
		banner = fmt.Sprintf("banner %q", f.Banner)
	}
	return fmt.Sprintf("new checkout for %d %%, %s", f.NewCheckout, banner)
}

// A shop is the service.
type shop struct {
	flags node.Typed[Flags]
	live  *node.Live[Flags]
}

// openShop returns once the current flags are known. They are kept up to date until ctx ends.
func openShop(ctx context.Context, n *node.Node) (s *shop, err error) {
	s = &shop{flags: flagsOf(n)}
	s.live, err = s.flags.Live(ctx, key, Flags{}) // the default: old checkout, no banner
	return s, err
}

// newCheckout reports whether a customer gets the new checkout. It only reads memory, so it is
// cheap enough to call for every request.
func (s *shop) newCheckout(customer int) bool { return customer%100 < s.live.Load().NewCheckout }

// watchLive reports the flags now and whenever they change, until ctx ends. Changes in quick
// succession may be combined into one report.
func (s *shop) watchLive(ctx context.Context, say func(report)) {
	for {
		changed := s.live.Changed() // call this first, so that no change is missed
		r := report{Kind: has, Flags: s.live.Load(), Revision: s.live.Revision()}
		for customer := range 100 {
			if s.newCheckout(customer) {
				r.Customers++
			}
		}
		say(failed(r, s.live.Err()))
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// watchAll reports every write to any flag in order, for example to rebuild state that depends on
// the flags. If the watch falls behind the retained history, Relist makes it continue from the
// current values. An audit log would omit Relist and get ErrCompacted instead.
func (s *shop) watchAll(ctx context.Context, say func(report)) error {
	for e, err := range s.flags.Watch(ctx, prefix, &node.WatchOptions{Initial: true, Relist: true}) {
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case e.Type == node.EventPut:
			say(failed(report{Kind: told, Flags: e.Value, Revision: e.Record.Mod}, e.Err))
		}
	}
	return nil
}
