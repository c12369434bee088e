package transport

import (
	"fmt"
	"slices"
)

// headerSize is the length of the connection header: magic number, version and protocol.
const headerSize = 6

// headerVersion is the only header version so far. A peer with another version is refused, so a new
// version needs a listener that accepts both.
const headerVersion = 1

const headerMagic = "oarL"

// tlsMajorVersion is the second byte of every TLS record.
const tlsMajorVersion = 3

// appendHeader appends the header of a connection of protocol p.
func appendHeader(dst []byte, p Proto) []byte {
	return append(append(dst, headerMagic...), headerVersion, byte(p))
}

// parseHeader returns the protocol that a connection's first bytes name.
func parseHeader(h [headerSize]byte) (Proto, error) {
	if Proto(h[0]) == TLS && h[1] == tlsMajorVersion {
		return TLS, nil
	}
	if got := string(h[:len(headerMagic)]); got != headerMagic {
		return 0, fmt.Errorf("%w: it begins with %q", errMagic, got)
	}
	if v := h[4]; v != headerVersion {
		return 0, fmt.Errorf("%w: %d, want %d", errVersion, v, headerVersion)
	}
	p := Proto(h[5])
	if !slices.Contains(Protos(), p) {
		return 0, fmt.Errorf("%w: %d", errProto, h[5])
	}
	return p, nil
}
