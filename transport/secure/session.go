package secure

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// A sealed packet is the magic, the ID of the key, the counter, and the ciphertext with its tag.
// The first three are the additional data of the AEAD. A plaintext gossip packet begins with zeros
// or a version 4 UUID, so it never begins with the magic.
const (
	packetMagic  = "oarLpkt1"
	keyIDSize    = 8
	packetHeader = len(packetMagic) + keyIDSize + 8
	tagSize      = 16

	// PacketOverhead is how many bytes sealing adds to a packet.
	PacketOverhead = packetHeader + tagSize

	packetKeyLabel = "EXPORTER-oarlock-v1 packet key"
)

var (
	errAltered  = errors.New("the packet was altered or forged")
	errReplayed = errors.New("the packet was already received, or is too old")
)

type keyID [keyIDSize]byte

// A packetKey seals the packets of one direction.
type packetKey struct {
	id   keyID
	aead cipher.AEAD
}

// A session is the pair of packet keys that this process shares with one other process.
type session struct {
	peer          identity
	born          time.Time // read from the monotonic clock
	send, receive packetKey
	sent          atomic.Uint64 // the last counter that was used
	window        window        // belongs to the packet loop
}

// newSession derives a session from an authenticated connection.
func newSession(stream *tls.Conn, self, peer identity, dialled bool) (*session, error) {
	state := stream.ConnectionState()
	send, err := exportKey(&state, self, peer, dialled)
	if err != nil {
		return nil, err
	}
	receive, err := exportKey(&state, peer, self, !dialled)
	if err != nil {
		return nil, err
	}
	return &session{peer: peer, born: time.Now(), send: send, receive: receive}, nil
}

// exportKey derives the key for packets from sender to addressee. The sender's role keeps the two
// directions apart when a process talks to itself.
func exportKey(state *tls.ConnectionState, sender, addressee identity, senderDialled bool) (packetKey, error) {
	role := []byte{0}
	if senderDialled {
		role[0] = 1
	}
	material, err := state.ExportKeyingMaterial(packetKeyLabel, addressee.append(sender.append(role)), keyIDSize+32)
	if err != nil {
		return packetKey{}, fmt.Errorf("derive a packet key: %w", err)
	}
	return newPacketKey(keyID(material), material[keyIDSize:])
}

func newPacketKey(id keyID, key []byte) (packetKey, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return packetKey{}, err
	}
	aead, err := cipher.NewGCM(block)
	return packetKey{id, aead}, err
}

// seal returns the sealed packet. It is safe for concurrent use.
func (s *session) seal(plain []byte) []byte {
	counter := s.sent.Add(1)
	header := append([]byte(packetMagic), s.send.id[:]...)
	header = binary.BigEndian.AppendUint64(header, counter)
	out := append(make([]byte, 0, PacketOverhead+len(plain)), header...)
	return s.send.aead.Seal(out, nonce(counter), plain, header)
}

// sealedKeyID returns the ID of the key that a packet claims, or false if it is not a sealed packet.
func sealedKeyID(packet []byte) (keyID, bool) {
	if len(packet) < PacketOverhead || !bytes.HasPrefix(packet, []byte(packetMagic)) {
		return keyID{}, false
	}
	return keyID(packet[len(packetMagic):]), true
}

// open returns the content of a packet that sealedKeyID has recognised. It overwrites the packet.
func (s *session) open(packet []byte) ([]byte, error) {
	header, sealed := packet[:packetHeader], packet[packetHeader:]
	counter := binary.BigEndian.Uint64(header[packetHeader-8:])
	plain, err := s.receive.aead.Open(sealed[:0], nonce(counter), sealed, header)
	if err != nil {
		return nil, errAltered
	}
	if !s.window.accept(counter) { // only now: a forged counter must not move the window
		return nil, errReplayed
	}
	return plain, nil
}

func nonce(counter uint64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, 4, 12), counter)
}

// A window accepts each counter at most once, and tolerates reordering among the latest 64.
type window struct {
	highest uint64
	seen    uint64 // bit i says that highest-i was accepted
}

func (w *window) accept(counter uint64) bool {
	if counter > w.highest {
		w.seen = w.seen<<(counter-w.highest) | 1 // a shift by 64 or more gives zero
		w.highest = counter
		return true
	}
	age := w.highest - counter
	if age >= 64 || w.seen&(1<<age) != 0 {
		return false
	}
	w.seen |= 1 << age
	return true
}
