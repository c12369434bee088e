package transport

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
)

// headerTimeout is how long an accepted connection may take to name its protocol.
const headerTimeout = 5 * time.Second

// DefaultMaxConnections is the number of open connections, dialled or accepted, at which further incoming
// ones are refused. It leaves room for the largest cluster: a member opens about five connections to each
// member that it talks to, and accepts as many.
const DefaultMaxConnections = 1 << 15

// Config configures the socket transport.
type Config struct {
	// Bind is the host:port to listen on for TCP and UDP. An empty or unspecified host means all
	// addresses. Port 0 means any port that is free for both. Bind is required.
	Bind string
	// Advertise is the host:port at which peers reach this transport. Port 0 stands for the bound
	// port. Empty means the bound address, which peers cannot use if it is all addresses.
	Advertise string
	// Logger records refused connections and listener failures. Nil disables logging.
	Logger hclog.Logger

	// These fields replace the defaults in tests.
	headerTimeout  time.Duration
	maxConnections int
}

// withDefaults returns c with its zero values filled in, and an error that lists every problem.
func (c Config) withDefaults() (Config, error) {
	var errs []error
	check := func(field, addr string) {
		_, port, err := net.SplitHostPort(addr)
		if err == nil {
			_, err = strconv.ParseUint(port, 10, 16)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%w: %s %q: give host:port with a numeric port: %w", ErrInvalid, field, addr, err))
		}
	}
	check("Bind", c.Bind)
	if c.Advertise != "" {
		check("Advertise", c.Advertise)
	}
	c.headerTimeout = cmp.Or(c.headerTimeout, headerTimeout)
	c.maxConnections = cmp.Or(c.maxConnections, DefaultMaxConnections)
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c, errors.Join(errs...)
}

// advertiseAddr returns the address to advertise, given the listener's actual address.
func (c Config) advertiseAddr(real net.Addr) string {
	if c.Advertise == "" {
		return real.String()
	}
	host, port, _ := net.SplitHostPort(c.Advertise) // withDefaults has checked it
	if num, _ := strconv.ParseUint(port, 10, 16); num != 0 {
		return net.JoinHostPort(host, strconv.FormatUint(num, 10))
	}
	_, port, _ = net.SplitHostPort(real.String())
	return net.JoinHostPort(host, port)
}
