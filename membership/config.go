package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/transport"
)

// Defaults. In a small cluster, a dead node is detected after about 3 seconds: half a
// second until it is probed, half a second for the probe, and two seconds of suspicion.
const (
	defaultProbeInterval = 500 * time.Millisecond
	defaultProbeTimeout  = 250 * time.Millisecond
)

// A Config sets up a Membership. Self and Transport are required.
type Config struct {
	// Self is the node's own record. Its Incarnation must be higher than at any earlier start.
	Self Record
	// Join lists seed addresses as host:port. A host is an IP address or a DNS name, which may
	// resolve to several addresses. The seeds are retried for as long as the node runs, and may
	// include the node's own address.
	Join []string
	// Discover, if set, supplies further seeds. It is called at once and then at intervals that grow
	// to 15 seconds, one call at a time. Its addresses replace its earlier ones unless there are none,
	// even if it also returns an error. Close cancels the call, but does not wait for it.
	Discover func(context.Context) ([]string, error) `json:"-"`
	// Peers, if set, returns addresses to try in addition to Join, such as the last known addresses
	// of Raft members. They are tried at once and then indefinitely, at intervals that grow to 15
	// seconds. Peers is never called under a lock, and must not block.
	Peers func() []string
	// Redial, if set, is asked before each attempt to reach a failed member at its last address, and
	// false skips that attempt. Redial is never called under a lock, and must not block.
	Redial func(id string) bool `json:"-"`
	// Lookup resolves a DNS name to IP addresses. Nil means net.DefaultResolver.
	Lookup func(ctx context.Context, host string) ([]string, error)
	// Transport carries the gossip, as packets and as transport.Gossip connections. The caller
	// closes it after Close.
	Transport transport.Transport
	// ClusterName separates clusters: nodes with different names ignore each other, and log why. A
	// named and an unnamed node gossip only if their records have the same Cluster, so an existing
	// cluster can adopt a name node by node. It guards against mistakes, not against attackers.
	ClusterName string
	// JoinUnnamed makes a named node and all unnamed nodes accept each other.
	JoinUnnamed bool
	// Logger receives messages for operators. Most of memberlist's own messages are logged at Debug
	// and Trace. Nil discards everything.
	Logger hclog.Logger
	// ProbeInterval is how often this node probes one other member. ProbeTimeout is how long it
	// waits for a direct answer before it asks others to try, and must be shorter. Zero means 500
	// ms and 250 ms respectively. A large cluster probes less often; see [Membership.Slowdown].
	ProbeInterval, ProbeTimeout time.Duration
	// Slack, if set, returns how much longer a member may take to answer while the process or the
	// network is slow. It must not block.
	Slack func() time.Duration `json:"-"`
	// OnConflict, if set, is called for each other process that claims this node's ID with the same
	// or a later incarnation, and again every ten seconds while that process is seen. It runs
	// without a lock, on a goroutine that Close waits for, so it must not call Close or Leave.
	OnConflict func(Record)
	// OnPing, if set, is called with the ID of each member that answers a direct probe, and the
	// round-trip time. The next probe waits for it.
	OnPing func(id string, rtt time.Duration)
	// Retention, if set, returns how long to keep a member that has failed or left. Zero means the
	// longest time, which Members states. Retention is never called under a lock, and must not block.
	Retention func(Member) time.Duration
	// Observer keeps this node out of gossip. It copies the member list from another node every few
	// seconds, and no node learns of it. It needs no reachable address, and Leave returns at once.
	// Sought is closed when every seed has failed, or after the first answer and a short wait for the
	// seeds that the answer does not list.
	Observer bool
}

// validate reports every problem in the configuration.
func (c *Config) validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if err := c.Self.validate(); err != nil {
		bad("Self: %w", err)
	}
	if c.Transport == nil {
		bad("Transport: is required")
	}
	for _, addr := range c.Join {
		if err := checkAddr(addr); err != nil {
			bad("Join: %w", err)
		}
	}
	if err := checkText(c.ClusterName); err != nil {
		bad("ClusterName: %w", err)
	}
	if c.ProbeInterval < 0 || c.ProbeTimeout < 0 || c.ProbeTimeout >= c.ProbeInterval {
		bad("ProbeTimeout: %v must be positive and below ProbeInterval %v", c.ProbeTimeout, c.ProbeInterval)
	}
	if len(errs) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %w", errInvalid, errors.Join(errs...))
}

// withDefaults fills in what was left zero.
func (c Config) withDefaults() Config {
	c.ProbeInterval = cmp.Or(c.ProbeInterval, max(defaultProbeInterval, 2*c.ProbeTimeout))
	c.ProbeTimeout = cmp.Or(c.ProbeTimeout, min(defaultProbeTimeout, c.ProbeInterval/2))
	if c.Lookup == nil {
		c.Lookup = net.DefaultResolver.LookupHost
	}
	if c.Redial == nil {
		c.Redial = func(string) bool { return true }
	}
	if c.Peers == nil {
		c.Peers = func() []string { return nil }
	}
	if c.Slack == nil {
		c.Slack = func() time.Duration { return 0 }
	}
	if c.OnConflict == nil {
		c.OnConflict = func(Record) {}
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	c.Self = c.Self.clone()
	return c
}
