package node

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/logbridge"
	"github.com/oarlock/oarlock/transport/rpc"
)

// maxWaits is the number of calls from one node that another node serves concurrently. Nearly all
// of them are long polls for locks. Further calls wait until earlier ones are answered.
const maxWaits = 1 << 16

// Bounds on how long gossip waits for the answer to a direct probe. The timeout is long enough for
// a round trip of a tenth of ElectionTimeout, and short enough to declare a node dead within
// seconds.
const (
	minProbe = 250 * time.Millisecond
	maxProbe = time.Second
)

// openNetwork opens the ports and starts gossip and RPC.
func (n *Node) openNetwork(ctx context.Context) error {
	if files := logbridge.SettingsFiles("."); len(files) > 0 {
		n.log.Warn("files in the working directory change the Raft library's settings", "files", files)
	}
	advertise, err := n.advertise()
	if err != nil {
		return err
	}
	listening, err := n.env.Listen(n.c.Bind, advertise, n.aside().Named("transport"))
	// The returned transport may be a typed nil, which must not be stored and later closed.
	if err != nil {
		return fmt.Errorf("listen on Config.Bind = %q: %w", n.c.Bind, err)
	}
	n.net.transport = listening
	n.net.large = semaphore.NewWeighted(largeOnTheWay)
	n.net.nonce, n.net.opened = randomAttempt(), n.env.Clock.Now()
	options := &rpc.Options{Logger: n.aside().Named("rpc"), MaxInFlight: maxWaits, Lookup: n.env.Lookup}
	n.net.client, n.net.waits = rpc.NewClient(n.net.transport, options), rpc.NewClient(n.net.transport, options)
	if err := n.meetFormer(ctx); err != nil {
		return err
	}
	self := membership.Record{
		ID:          n.ID(),
		Name:        n.c.Name,
		Addr:        n.net.transport.Addr(),
		Zone:        n.c.Zone,
		Tags:        n.c.Tags,
		Incarnation: n.me.Incarnation,
		Nonce:       n.net.nonce,
		MinVersion:  minFormat,
		MaxVersion:  n.offeredFormat(),
		NoReplicas:  n.c.NoReplicas,
		Ephemeral:   n.c.Ephemeral,
		Weight:      uint32(n.c.Weight),
	}
	if n.home.id.Founded {
		self.Cluster = n.home.plan.GetCluster()
	} else {
		self.Founder, self.Shards, self.Replicas = n.c.Bootstrap, uint32(n.c.shards()), uint32(n.c.replicas())
	}
	n.net.gossip, err = membership.Open(membership.Config{
		Self:         self,
		Join:         n.c.Join,
		Peers:        n.net.known.all,
		Lookup:       n.env.Lookup,
		Transport:    n.net.transport,
		Logger:       n.aside().Named("gossip"),
		ProbeTimeout: min(max(minProbe, n.c.ElectionTimeout/8), maxProbe),
		OnConflict:   n.conflict,
	})
	if err != nil {
		return fmt.Errorf("start gossip: %w", err)
	}
	n.net.server = rpc.Serve(n.net.transport, n.serve, options)
	return nil
}

// advertise returns Config.Advertise. If that is empty and Config.Bind is a wildcard, it returns
// the machine's only address.
func (n *Node) advertise() (string, error) {
	host, _, err := net.SplitHostPort(n.c.Bind)
	if err != nil || n.c.Advertise != "" || !isWildcard(host) {
		return n.c.Advertise, err
	}
	ip, err := onlyAddress()
	if err != nil {
		return "", fmt.Errorf("%w: Config.Advertise: %w", ErrInvalid, err)
	}
	return net.JoinHostPort(ip, strconv.Itoa(0)), nil
}

// checkAdvertised logs a warning if the advertised host name does not resolve on this machine. The
// name may resolve later, but until then no peer can find the node.
func (n *Node) checkAdvertised(ctx context.Context) {
	host, _, err := net.SplitHostPort(n.Addr())
	if err != nil || net.ParseIP(host) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, n.c.RequestTimeout)
	defer cancel()
	if _, err := n.env.Lookup(ctx, host); err != nil && ctx.Err() == nil {
		n.aside().Warn("Config.Advertise does not resolve: peers cannot find this node", "addr", n.Addr(), "err", err)
	}
}

// randomAttempt returns a random starting point for numbers that must differ from those of every
// other process.
func randomAttempt() uint64 {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		return uint64(os.Getpid()) << 32 // crypto/rand does not fail on supported systems.
	}
	return binary.LittleEndian.Uint64(b[:])
}

// leave announces by gossip that this node is leaving.
func (n *Node) leave(ctx context.Context) {
	if err := n.net.gossip.Leave(ctx); err != nil {
		n.aside().Debug("leaving was not spread", "err", err)
	}
}
