package secure

import (
	"fmt"
	"slices"
)

// A Phase says how a node protects its traffic. Nodes gossip the numbers, which therefore never
// change.
type Phase uint8

// The phases of a node.
const (
	Plaintext Phase = iota // no credentials: nothing is authenticated or encrypted
	Mixed                  // uses TLS with peers that support it, and still accepts plaintext
	Rotating               // requires TLS, and still accepts old secrets
	Encrypted              // requires TLS
	unknown                // a phase of a later release
)

func phaseNames() []string { return []string{"plaintext", "mixed", "rotating", "encrypted", "unknown"} }

// String returns the name of the phase in lower case.
func (p Phase) String() string { return phaseNames()[min(p, unknown)] }

// MarshalText returns the name of the phase.
func (p Phase) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText is the inverse of MarshalText.
func (p *Phase) UnmarshalText(text []byte) error {
	i := slices.Index(phaseNames(), string(text))
	if i < 0 {
		return fmt.Errorf("secure: %q is not a phase", text)
	}
	*p = Phase(i)
	return nil
}
