package secure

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

// String returns the name of the phase in lower case.
func (p Phase) String() string {
	return [...]string{"plaintext", "mixed", "rotating", "encrypted", "unknown"}[min(p, unknown)]
}
