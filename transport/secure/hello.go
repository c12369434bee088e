package secure

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/transport"
)

const (
	maxHello = 2 << 10 // bytes
	maxAddr  = 512     // bytes

	// sessionProto is the protocol of a connection that only establishes a packet session.
	sessionProto transport.Proto = 0
	// refusedProto in the acceptor's hello says that the dialler's proofs were not valid.
	refusedProto transport.Proto = 0xff

	// Labels for the TLS exporter. They differ by role, so that a proof cannot be reflected.
	diallerProof  = "EXPORTER-oarlock-v1 proof of the dialler"
	acceptorProof = "EXPORTER-oarlock-v1 proof of the acceptor"
)

var (
	errBadHello    = errors.New("malformed hello")
	errOtherSecret = errors.New("the peer has a valid certificate, but a different secret or none")
)

// An identity names one process.
type identity struct {
	boot [16]byte // drawn when the process starts
	addr string   // advertised
}

func (id identity) append(b []byte) []byte {
	b = append(b, id.boot[:]...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(id.addr)))
	return append(b, id.addr...)
}

// A hello is the first frame that each side sends inside TLS. On the wire it is the protocol, the
// boot, the address after two bytes of length, and the proofs after one byte of count. Later
// releases may append more.
type hello struct {
	proto transport.Proto
	identity
	// proofs show knowledge of the secrets when the certificates do not. Each is an HMAC of a value
	// that is unique to the connection.
	proofs [][sha256.Size]byte
}

func (h hello) encode() []byte {
	b := h.identity.append([]byte{byte(h.proto)})
	b = append(b, byte(len(h.proofs)))
	for _, p := range h.proofs {
		b = append(b, p[:]...)
	}
	return b
}

func parseHello(b []byte) (hello, error) {
	const fixed = 1 + 16 + 2
	if len(b) < fixed {
		return hello{}, errBadHello
	}
	h := hello{proto: transport.Proto(b[0]), identity: identity{boot: [16]byte(b[1:])}}
	n := int(binary.BigEndian.Uint16(b[17:]))
	b = b[fixed:]
	if n > maxAddr || n >= len(b) {
		return hello{}, errBadHello
	}
	h.addr = string(b[:n])
	count := int(b[n])
	b = b[n+1:]
	if count*sha256.Size > len(b) {
		return hello{}, errBadHello
	}
	for i := range count {
		h.proofs = append(h.proofs, [sha256.Size]byte(b[i*sha256.Size:]))
	}
	return h, nil
}

func readHello(stream *tls.Conn) (hello, error) {
	b, err := transport.ReadFrame(stream, nil, maxHello)
	if err != nil {
		return hello{}, err
	}
	return parseHello(b)
}

func (t *Transport) writeHello(stream *tls.Conn, p transport.Proto, role string) error {
	proofs, err := t.credentials.proofs(stream, role)
	if err != nil {
		return err
	}
	return transport.WriteFrame(stream, hello{p, t.self, proofs}.encode(), maxHello)
}

// proofs computes what the side with this role must send on the connection, one for each secret.
func (c *credentials) proofs(stream *tls.Conn, role string) ([][sha256.Size]byte, error) {
	if len(c.proofKeys) == 0 {
		return nil, nil
	}
	state := stream.ConnectionState()
	binding, err := state.ExportKeyingMaterial(role, nil, 32)
	if err != nil {
		return nil, fmt.Errorf("bind the secret to the connection: %w", err)
	}
	var proofs [][sha256.Size]byte
	for _, key := range c.proofKeys {
		mac := hmac.New(sha256.New, key[:])
		mac.Write(binding)
		proofs = append(proofs, [sha256.Size]byte(mac.Sum(nil)))
	}
	return proofs, nil
}

// checkProofs verifies that the peer, which has this role, shares a secret with this process. Both
// sides must agree on whether proofs are in use.
func (c *credentials) checkProofs(stream *tls.Conn, role string, peer hello) error {
	valid, err := c.proofs(stream, role)
	if err != nil {
		return err
	}
	if len(valid) == 0 && len(peer.proofs) == 0 {
		return nil
	}
	for _, got := range peer.proofs {
		if slices.ContainsFunc(valid, func(want [sha256.Size]byte) bool { return hmac.Equal(got[:], want[:]) }) {
			return nil
		}
	}
	return errOtherSecret
}
