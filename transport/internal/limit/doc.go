// Package limit bounds what unauthenticated peers can cost a listener: the connections that wait
// for a header or a handshake, and the log lines about refused ones.
package limit

import "net"

// Host returns the host of a host:port, or addr itself if it has no port. Limits apply to hosts,
// because a peer gets a new port with each connection.
func Host(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
