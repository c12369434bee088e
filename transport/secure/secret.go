package secure

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"unicode"
	"unicode/utf8"
)

// MinSecret is the length of the shortest secret in bytes, not counting surrounding whitespace.
const MinSecret = 32

// maxSecretFile bounds ReadSecret, in case the path names a device or the wrong file.
const maxSecretFile = 64 << 10

// GenerateSecret returns a new secret: 256 random bits as 43 characters that are safe in files,
// environment variables, URLs and YAML.
func GenerateSecret() []byte {
	return base64.RawURLEncoding.AppendEncode(nil, random(32))
}

// ReadSecret returns the secret in a file. It ignores surrounding whitespace, such as a final LF or
// CRLF, and a byte order mark. It also reads the UTF-16 files that Windows PowerShell writes. It
// returns an error if the file cannot be read or the secret is too short.
func ReadSecret(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read secret: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxSecretFile+1))
	if err != nil {
		return nil, fmt.Errorf("read secret: %w", err)
	}
	if len(b) > maxSecretFile {
		return nil, fmt.Errorf("read secret: %s has more than %d bytes", path, maxSecretFile)
	}
	b = fromUTF16(b)
	if err := CheckSecret(b); err != nil {
		return nil, fmt.Errorf("read secret: %s: %w", path, err)
	}
	if utf8.Valid(b) {
		return trim(b), nil
	}
	return b, nil
}

// CheckSecret returns an error if secret is too short. The error does not reveal the secret.
func CheckSecret(secret []byte) error {
	n := len(trim(secret))
	if !utf8.Valid(secret) {
		// One in twenty binary keys happens to begin or end with a whitespace byte. A few such bytes
		// count, so that 32 random bytes are always a valid secret.
		n = min(len(secret), n+8)
	}
	if n < MinSecret {
		return fmt.Errorf("the secret has %d bytes, and needs at least %d random ones", n, MinSecret)
	}
	return nil
}

// trim removes surrounding whitespace and byte order marks.
func trim(secret []byte) []byte {
	return bytes.TrimFunc(secret, func(r rune) bool { return unicode.IsSpace(r) || r == '\uFEFF' })
}

// fromUTF16 decodes ASCII text that is stored as UTF-16 with a byte order mark. It returns anything
// else unchanged.
func fromUTF16(b []byte) []byte {
	var low int // index of the low byte in each pair
	switch {
	case len(b)%2 != 0:
		return b
	case bytes.HasPrefix(b, []byte{0xff, 0xfe}):
	case bytes.HasPrefix(b, []byte{0xfe, 0xff}):
		low = 1
	default:
		return b
	}
	var text []byte
	for i := 2; i < len(b); i += 2 {
		if b[i+1-low] != 0 || b[i+low] >= utf8.RuneSelf {
			return b
		}
		text = append(text, b[i+low])
	}
	return text
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never returns an error
	return b
}
