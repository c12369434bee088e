package httpproxy

import (
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/oarlock/oarlock/node/internal/base"
)

// httpAddress parses the HTTP address tag of a node that peers reach at addr.
func httpAddress(tag, addr string) (*url.URL, error) {
	scheme, at, ok := strings.Cut(tag, "://")
	if !ok {
		scheme, at = "http", tag
	}
	at, _, _ = strings.Cut(at, "/")
	host, port, err := net.SplitHostPort(at)
	if err != nil && ok && at != "" {
		return &url.URL{Scheme: scheme, Host: at}, nil // The scheme implies the port.
	}
	if err != nil {
		return nil, fmt.Errorf("HTTP address %q: %w: give host:port, :port or a URL", tag, base.ErrInvalid)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host, _, err = net.SplitHostPort(addr)
		if err != nil {
			return nil, fmt.Errorf("HTTP address %q: %w", tag, err)
		}
	}
	return &url.URL{Scheme: scheme, Host: net.JoinHostPort(host, port)}, nil
}
