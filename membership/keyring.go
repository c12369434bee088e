package membership

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
)

const (
	keyLabel        = "oarlock gossip encryption v1"
	keyringVersion  = 1
	keyringOverhead = 1 + 12 + 16 // version, nonce, tag
)

var errNoKey = fmt.Errorf("%w: it was altered, or the peer has a different secret", errBadGossip)

// A keyring encrypts gossip with Config.Secret; the first key seals. An empty keyring changes
// nothing.
//
// The format is version 1 of memberlist's, so that nodes of release 0.1.0 remain members. The code
// is not memberlist's, which also accepts version 0 and panics if a version byte was altered.
type keyring []cipher.AEAD

func newKeyring(c Config) (keyring, error) {
	if c.Secret == nil {
		return nil, nil
	}
	var ring keyring
	for _, secret := range append([][]byte{c.Secret}, c.OldSecrets...) {
		key, err := hkdf.Key(sha256.New, secret, nil, keyLabel, 32)
		if err != nil {
			return nil, err
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return nil, err
		}
		ring = append(ring, aead)
	}
	return ring, nil
}

// sealPacket appends the form in which packet b travels to dst.
func (k keyring) sealPacket(dst, b []byte) []byte {
	if len(k) == 0 {
		return append(dst, b...)
	}
	return k[0].Seal(append(dst, keyringVersion), nil, b, nil)
}

// sealStream appends the form in which message b travels in a stream to dst.
func (k keyring) sealStream(dst, b []byte) []byte {
	if len(k) == 0 {
		return append(dst, b...)
	}
	header := binary.BigEndian.AppendUint32([]byte{msgEncrypted}, uint32(keyringOverhead+len(b)))
	return k[0].Seal(append(append(dst, header...), keyringVersion), nil, b, header)
}

func (k keyring) openPacket(b []byte) ([]byte, error) {
	if len(k) == 0 {
		return b, nil
	}
	return k.open(b, nil)
}

// openStream returns a reader of the message in r, whose length the caller has bounded.
func (k keyring) openStream(r io.Reader) (io.Reader, error) {
	if len(k) == 0 {
		return r, nil
	}
	header := make([]byte, 5)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, err
	}
	if header[0] != msgEncrypted {
		return nil, fmt.Errorf("%w: the peer has no secret", errBadGossip)
	}
	var sealed bytes.Buffer // grows only as bytes arrive
	if _, err := io.CopyN(&sealed, r, int64(binary.BigEndian.Uint32(header[1:]))); err != nil {
		return nil, err
	}
	plain, err := k.open(sealed.Bytes(), header)
	return bytes.NewReader(plain), err
}

func (k keyring) open(b, header []byte) ([]byte, error) {
	if len(b) < keyringOverhead || b[0] != keyringVersion {
		return nil, errNoKey
	}
	for _, aead := range k {
		if plain, err := aead.Open(nil, nil, b[1:], header); err == nil {
			return plain, nil
		}
	}
	return nil, errNoKey
}
