package env

import (
	"net"
	"os"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/transport"
)

// System returns the real machine's environment: CLOCK_BOOTTIME, sockets and disks.
func System() (*Env, error) {
	clock, err := newSystemClock()
	if err != nil {
		return nil, err
	}
	return &Env{
		Clock:  clock,
		FS:     systemDisk(),
		BootID: bootID(),
		Listen: func(bind, advertise string, log hclog.Logger) (transport.Transport, error) {
			return transport.Listen(transport.Config{Bind: bind, Advertise: advertise, Logger: log})
		},
		Lookup:      net.DefaultResolver.LookupHost,
		CountInodes: countInodes,
	}, nil
}

// bootID identifies the machine's current boot. It is empty if the system has no such ID, in which
// case no two boots count as the same.
func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}
