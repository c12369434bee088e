package proc

import (
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
)

// Ports are chosen below the ephemeral range, so that no outgoing connection takes a port while its
// process is down.
const lowestPort, highestPort = 20_000, 32_000

// FreePorts finds n different unused ports on loopback.
func FreePorts(n int) (ports []int, err error) {
	for tries := 0; len(ports) < n; tries++ {
		if tries > n+1000 {
			return nil, errors.New("no free ports on loopback")
		}
		port := lowestPort + rand.IntN(highestPort-lowestPort)
		l, err := net.Listen("tcp", Loopback(port))
		if err != nil {
			continue
		}
		defer l.Close() // All stay open until the end, so that no port is found twice.
		ports = append(ports, port)
	}
	return ports, nil
}

// Loopback returns the address of a port on loopback.
func Loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
