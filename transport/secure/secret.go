package secure

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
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
	b, err := readFile(path, maxSecretFile)
	if err != nil {
		return nil, fmt.Errorf("read secret: %w", err)
	}
	// Running clusters derive their keys from the result, so no further encoding may be decoded
	// here. Config.secrets makes the other encodings equivalent.
	text := DecodeText(b)
	if isMarkedUTF16(b, text) {
		b = text
	}
	if err := CheckSecret(b); err != nil {
		return nil, fmt.Errorf("read secret: %s: %w", path, err)
	}
	if utf8.Valid(b) && bytes.HasSuffix(b, text) { // Trimming UTF-16 would split a character.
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
	return bytes.TrimFunc(secret, func(r rune) bool { return unicode.IsSpace(r) || r == byteOrderMark })
}

// isMarkedUTF16 reports whether file holds the ASCII text as UTF-16 with a byte order mark.
func isMarkedUTF16(file, text []byte) bool {
	return len(file) == 2+2*len(text) && file[0] >= 0xfe && utf8.RuneCount(text) == len(text)
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never returns an error
	return b
}
