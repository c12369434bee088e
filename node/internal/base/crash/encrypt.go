package crash

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"sync/atomic"
	"unsafe"
)

// These are the sizes in bytes of AES-128-GCM.
const (
	secretSize = 16
	nonceSize  = 12
	tagSize    = 16
)

const (
	// A label is padded to a multiple of paddedSize bytes, because the length of its key could identify a customer.
	paddedSize = 32
	// filler separates and pads the fields of a Label. It occurs in none of them, because they are valid UTF-8.
	filler = 0xff
)

// An Encrypter hides the keys of one process from the readers of its profiles and stack traces. It is safe for
// concurrent use.
//
// Each call gets another ciphertext. Equal ciphertexts would let a reader follow one customer through all profiles.
type Encrypter struct {
	aead cipher.AEAD
	// calls provides the nonces. They never repeat, not even in a copy of the data directory, because each
	// Encrypter has its own secret. Random nonces would cost each call a system call on some kernels.
	calls atomic.Uint64
}

// NewEncrypter returns an Encrypter and its new random secret, which Blame needs.
func NewEncrypter() (_ *Encrypter, secret []byte, _ error) {
	secret = make([]byte, secretSize)
	rand.Read(secret) // It never fails.
	aead, err := newAEAD(secret)
	if err != nil {
		return nil, nil, err
	}
	return &Encrypter{aead: aead}, secret, nil
}

// encrypt returns a nonce and the encrypted label, in base64.
func (e *Encrypter) encrypt(l Label) string {
	const separators = 2
	size := len(l.Kind) + len(l.Name) + len(l.Key) + separators
	padded := (size + paddedSize - 1) / paddedSize * paddedSize
	sealedSize := nonceSize + padded + tagSize
	textSize := base64.RawURLEncoding.EncodedLen(sealedSize)

	// Each key of a loop pays for this function, so everything shares one allocation.
	buffer := make([]byte, textSize+sealedSize)
	text := buffer[:textSize]
	sealed := buffer[textSize:]

	nonce := sealed[:nonceSize]
	binary.LittleEndian.PutUint64(nonce, e.calls.Add(1))
	plain := append(sealed[nonceSize:nonceSize], l.Kind...)
	plain = append(append(plain, filler), l.Name...)
	plain = append(append(plain, filler), l.Key...)
	for len(plain) < padded {
		plain = append(plain, filler)
	}
	e.aead.Seal(plain[:0], nonce, plain, nil)
	base64.RawURLEncoding.Encode(text, sealed)
	return unsafe.String(&text[0], len(text)) // The buffer never changes again.
}

// decrypt is the inverse of encrypt. It returns the zero value for a wrong secret or a damaged text.
func decrypt(secret []byte, text string) Label {
	aead, err := newAEAD(secret)
	if err != nil {
		return Label{}
	}
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(sealed) < nonceSize {
		return Label{}
	}
	plain, err := aead.Open(nil, sealed[:nonceSize], sealed[nonceSize:], nil)
	if err != nil {
		return Label{}
	}
	kind, rest, _ := bytes.Cut(plain, []byte{filler})
	name, rest, _ := bytes.Cut(rest, []byte{filler})
	key, _, _ := bytes.Cut(rest, []byte{filler})
	return Label{Kind: string(kind), Name: string(name), Key: string(key)}
}

func newAEAD(secret []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}
