package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

const (
	seedLookupTimeout   = 5 * time.Second
	discoverTimeout     = 30 * time.Second // as node.Config.Discover documents
	firstSeedPause      = 250 * time.Millisecond
	maxSeedPause        = 5 * time.Second
	seedWarningInterval = 30 * time.Second
	// loneSeedWait limits the wait of a node that may be its cluster's only member, and so needs no seed.
	loneSeedWait = 10 * time.Second
)

var errNoRoute = errors.New("no route leads to the seed")

// A machine has the parts of the operating system that decide which address a node advertises.
type machine struct {
	addresses func() ([]net.Addr, error)
	lookup    func(ctx context.Context, host string) ([]string, error)
	sourceFor func(addr string) net.IP // the local address that leads to addr, or nil
	onWait    func(error)              // is told of each failure of the seeds that delays the choice; may be nil
}

// chooseAdvertise returns the address to advertise if the node binds all of the machine's, or "" to
// leave the choice to node.Open. Most servers have several addresses, if only one for each IP version.
// chooseAdvertise then waits until a seed shows which address is right, or ctx ends.
func chooseAdvertise(ctx context.Context, c node.Config, onWait func(error)) (string, error) {
	host, _, err := net.SplitHostPort(c.Bind)
	if err != nil || host != "" && !net.ParseIP(host).IsUnspecified() {
		return "", nil
	}
	m := machine{addresses: net.InterfaceAddrs, lookup: net.DefaultResolver.LookupHost, sourceFor: sourceFor, onWait: onWait}
	if ip := m.awaitAddress(ctx, c); ip != nil {
		return net.JoinHostPort(ip.String(), "0"), nil
	}
	if err := ctx.Err(); err != nil { // node.Open would blame the settings.
		return "", base.Mark(fmt.Errorf("wait for a seed to choose this node's address: %w", err), node.ErrNoAddress)
	}
	return "", nil
}

// awaitAddress waits while seeds fail, because a node keeps its address until it stops.
func (m machine) awaitAddress(ctx context.Context, c node.Config) net.IP {
	log := cmp.Or(c.Logger, hclog.Default())
	previous, peers := datadir.LastAddresses(c.Dir)
	mayRunAlone := c.Bootstrap == 1 || previous != ""
	began := time.Now()
	var warned time.Time
	var pause time.Duration
	for {
		ip, err := m.findAddress(ctx, c, peers)
		if err == nil {
			return ip
		}
		if mayRunAlone && time.Since(began) >= loneSeedWait {
			own, _ := m.addresses() // node.Open reports this error.
			return pickWithoutSeed(previous, own)
		}
		if m.onWait != nil {
			m.onWait(err)
		}
		if time.Since(warned) >= seedWarningInterval {
			warned = time.Now()
			log.Warn("waiting for a seed to choose this node's address: set --advertise or Config.Advertise to start without a seed", "err", err)
		}
		pause = syncx.Backoff(pause, firstSeedPause, maxSeedPause)
		if !syncx.Sleep(ctx, pause) {
			return nil
		}
	}
}

// findAddress returns the seeds' error only if a later answer of the seeds could change the choice.
func (m machine) findAddress(ctx context.Context, c node.Config, peers []string) (net.IP, error) {
	sources, err := m.sourceAddresses(ctx, c)
	own, _ := m.addresses() // node.Open reports this error.
	if err == nil {
		return pickAddress(sources, true, own), nil
	}
	// A member rejoins through its last known peers if the seeds are gone.
	toPeers, _ := m.sourcesFor(ctx, peers)
	sources = append(sources, toPeers...)
	// A seed without a route may need an address that the machine has yet to get.
	noChoice := countGlobal(own) == 1 && !errors.Is(err, errNoRoute)
	if noChoice || slices.ContainsFunc(sources, net.IP.IsGlobalUnicast) {
		return pickAddress(sources, false, own), nil
	}
	return nil, err
}

// sourceAddresses returns the local addresses from which the seeds are reached, and the errors of the
// seeds that fail. It calls Discover only if Join leads to no other machine.
func (m machine) sourceAddresses(ctx context.Context, c node.Config) ([]net.IP, error) {
	sources, joinErr := m.sourcesFor(ctx, c.Join)
	if c.Discover == nil || slices.ContainsFunc(sources, net.IP.IsGlobalUnicast) {
		return sources, joinErr
	}
	ctx, cancel := context.WithTimeout(ctx, discoverTimeout)
	defer cancel()
	seeds, err := c.Discover(ctx)
	switch {
	case err != nil:
		err = base.QuoteError(err)
	case len(seeds) == 0:
		err = errors.New("the answer is empty")
	}
	if err != nil {
		return sources, errors.Join(joinErr, fmt.Errorf("discover seeds: %w", err))
	}
	discovered, err := m.sourcesFor(ctx, seeds)
	return append(sources, discovered...), errors.Join(joinErr, err)
}

// sourcesFor resolves the seeds concurrently, so that a lookup that hangs hides no other seed.
func (m machine) sourcesFor(ctx context.Context, lists []string) ([]net.IP, error) {
	ctx, cancel := context.WithTimeout(ctx, seedLookupTimeout)
	defer cancel()
	seeds := slices.DeleteFunc(settings.SeedAddresses(lists), isMalformed) // node.Open reports those at once.
	sources, errs := syncx.TryMap(seeds, func(seed string) ([]net.IP, error) { return m.sourcesForSeed(ctx, seed) })
	return slices.Concat(sources...), errors.Join(errs...)
}

func (m machine) sourcesForSeed(ctx context.Context, seed string) (sources []net.IP, _ error) {
	host, port, _ := net.SplitHostPort(seed)
	ips, err := m.lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	for _, ip := range ips {
		if source := m.sourceFor(net.JoinHostPort(ip, port)); source != nil {
			sources = append(sources, source)
		}
	}
	if len(sources) == 0 {
		return nil, fmt.Errorf("%w %s at %v", errNoRoute, seed, ips)
	}
	return sources, nil
}

func isMalformed(seed string) bool {
	_, port, _ := net.SplitHostPort(seed) // An error leaves the port empty.
	number, err := strconv.ParseUint(port, 10, 16)
	return err != nil || number == 0
}

func sourceFor(addr string) net.IP {
	conn, err := net.Dial("udp", addr) // This sends nothing.
	if err != nil {
		return nil
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP
}

func countGlobal(addrs []net.Addr) (count int) {
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			count++
		}
	}
	return count
}

// pickWithoutSeed prefers the node's previous address, if the machine still has that address.
func pickWithoutSeed(previous string, own []net.Addr) net.IP {
	host, _, _ := net.SplitHostPort(previous) // An empty host matches no address.
	for _, a := range own {
		if n, ok := a.(*net.IPNet); ok && n.IP.Equal(net.ParseIP(host)) {
			return n.IP
		}
	}
	return pickAddress(nil, false, own)
}

// pickAddress prefers the way to another machine. It picks loopback only if all seeds are there,
// because a machine's own name often resolves to it. Otherwise it picks the only IPv4 address, or nil.
func pickAddress(sources []net.IP, complete bool, own []net.Addr) (only net.IP) {
	if i := slices.IndexFunc(sources, net.IP.IsGlobalUnicast); i >= 0 {
		return sources[i]
	}
	if complete && len(sources) > 0 && sources[0].IsLoopback() {
		return sources[0]
	}
	for _, a := range own {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && n.IP.IsGlobalUnicast() {
			if only != nil {
				return nil
			}
			only = n.IP
		}
	}
	return only
}
