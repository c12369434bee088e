package service

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/service/settings"
)

const advertiseLookupTimeout = 5 * time.Second

// chooseAdvertise returns the address to advertise if the node binds all of the machine's, or "" to
// leave the choice to node.Open. Most servers have several addresses, if only one for each IP version.
func chooseAdvertise(ctx context.Context, c node.Config) string {
	host, _, err := net.SplitHostPort(c.Bind)
	if err != nil || host != "" && !net.ParseIP(host).IsUnspecified() {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, advertiseLookupTimeout)
	defer cancel()
	sources, complete := sourceAddresses(ctx, settings.SeedAddresses(c.Join))
	own, _ := net.InterfaceAddrs()
	if ip := pickAddress(sources, complete, own); ip != nil {
		return net.JoinHostPort(ip.String(), "0")
	}
	return ""
}

// sourceAddresses returns the local addresses from which the seeds are reached, and whether every
// seed could be resolved.
func sourceAddresses(ctx context.Context, seeds []string) (sources []net.IP, complete bool) {
	complete = true
	for _, seed := range seeds {
		host, port, _ := net.SplitHostPort(seed)
		ips, _ := net.DefaultResolver.LookupHost(ctx, host)
		before := len(sources)
		for _, ip := range ips {
			if conn, err := net.Dial("udp", net.JoinHostPort(ip, port)); err == nil { // This sends nothing.
				sources = append(sources, conn.LocalAddr().(*net.UDPAddr).IP)
				conn.Close()
			}
		}
		complete = complete && len(sources) > before
	}
	return sources, complete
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
