package crash

import (
	"encoding/base64"
	"strings"
	"testing"
)

func newEncrypter(tb testing.TB) (*Encrypter, []byte) {
	e, secret, err := NewEncrypter()
	if err != nil {
		tb.Fatal(err)
	}
	return e, secret
}

// A ciphertext shows neither the key, nor its exact length, nor that another call has had the same key.
func TestEncrypter_HidesKeys(t *testing.T) {
	e, _ := newEncrypter(t)
	seen := map[string]bool{}
	wantSize := len(e.encrypt(keys("")))
	for _, key := range []string{"acme", "acme", "another-customer"} {
		text := e.encrypt(keys(key))
		sealed, err := base64.RawURLEncoding.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		ciphertext := string(sealed[nonceSize:])
		if seen[ciphertext] || strings.Contains(ciphertext, key) || len(text) != wantSize {
			t.Errorf("for the key %q: got %q, want a new ciphertext of %d characters", key, text, wantSize)
		}
		seen[ciphertext] = true
	}
}

// A label decrypts only with its own secret.
func TestDecrypt(t *testing.T) {
	e, secret := newEncrypter(t)
	_, otherSecret := newEncrypter(t)
	l := keys("acme")
	text := e.encrypt(l)
	for name, c := range map[string]struct {
		secret []byte
		text   string
		want   Label
	}{
		"Intact":        {secret, text, l},
		"AnotherSecret": {otherSecret, text, Label{}},
		"NoSecret":      {nil, text, Label{}},
		"Truncated":     {secret, text[:8], Label{}},
		"NoBase64":      {secret, "?" + text, Label{}},
	} {
		if got := decrypt(c.secret, c.text); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
