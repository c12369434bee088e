package bootstrap

import (
	"slices"
	"strings"

	"github.com/oarlock/oarlock/membership"
)

// seedAddrs returns the entries of Config.Join and the latest addresses from Config.Discover.
func (b *Bootstrapper) seedAddrs() (all []string) {
	for _, s := range b.peers.Gossip.Seeds() {
		if !isDiscoverFailure(s) {
			all = append(all, s.Entry)
		}
	}
	return all
}

// isDiscoverFailure reports whether s stands for the call of Config.Discover, and not for host:port.
func isDiscoverFailure(s membership.Seed) bool { return !strings.Contains(s.Entry, ":") }

// sourceOf names the setting that supplied a seed.
func (b *Bootstrapper) sourceOf(s membership.Seed) string {
	if slices.Contains(b.rt.Config.Join, s.Entry) {
		return "Config.Join"
	}
	return "Config.Discover"
}

// awaitsDiscovery reports whether Config.Discover has yet to supply seeds, or they are still being
// tried. They may lead to an existing cluster, so the node takes no part in a bootstrap until then.
func (b *Bootstrapper) awaitsDiscovery() bool {
	select {
	case <-b.peers.Gossip.Sought():
		return false
	default:
		return b.rt.Config.Discovers
	}
}
