package secure

import (
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/transport"
)

func TestReadSecret(t *testing.T) {
	s := string(GenerateSecret())
	if len(s) != 43 || s == string(GenerateSecret()) {
		t.Fatalf("GenerateSecret returned %q, want 43 new characters", s)
	}
	spaced := strings.Join(strings.Split(s+"\r\n", ""), "\x00")
	binary := " " + strings.Repeat("\xff", minSecret-2) + "\n"
	for name, c := range map[string]struct{ file, want, err string }{
		"bare":      {file: s, want: s},
		"newline":   {file: s + "\n", want: s},
		"BOM, CRLF": {file: "\uFEFF" + s + "\r\n", want: s},
		"UTF-16LE":  {file: "\xff\xfe" + spaced + "\x00", want: s},
		"UTF-16BE":  {file: "\xfe\xff\x00" + spaced, want: s},
		"binary":    {file: binary, want: binary},
		"empty":     {err: "has 0 bytes"},
		"padded":    {file: "hunter2" + strings.Repeat(" ", 40), err: "has 7 bytes"},
		"huge":      {file: strings.Repeat("x", maxSecretFile+1), err: "more than"},
	} {
		path := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(path, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := ReadSecret(path)
		if string(got) != c.want || (err == nil) != (c.err == "") {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, c.want)
		}
		if err != nil && (!strings.Contains(err.Error(), c.err) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: got %v, want %q and no secret", name, err, c.err)
		}
	}
	if _, err := ReadSecret(filepath.Join(t.TempDir(), "missing")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("missing file: got %v", err)
	}
}

// No error prints what follows a control character in a path, which may be the rest of an environment file.
func TestRead_ControlCharacterInPath(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file\rPASSWORD=hunter2")
	_, secretErr := ReadSecret(path)
	_, authoritiesErr := ReadAuthorities(path)
	_, pairErr := ReadKeyPair(path, path)
	for _, err := range []error{secretErr, authoritiesErr, pairErr} {
		if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "control character") {
			t.Errorf("got %q, want an error that names the control character, and not the rest", err)
		}
	}
}

// The derivation is part of the wire format. The expected key was computed with another
// implementation of RFC 5869.
func TestDeriveAuthority_IsStable(t *testing.T) {
	authority, err := deriveAuthority(secret("a"))
	want, _ := hex.DecodeString("79d4743af139eaed9b27f060a34f6ba57fb0a2cc03b978bfeaa1c4a1f2ba60ac")
	if err != nil || !bytes.Equal(authority.key.Seed(), want) {
		t.Errorf("got %x, %v, want %x", authority.key.Seed(), err, want)
	}
}

func TestNew_Invalid(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		for want, c := range map[string]Config{
			"give a Secret or Certificates": {AllowPlaintext: true},
			"Secret: the secret has 5":      {Secret: []byte("short")},
			"OldSecrets need a Secret":      {OldSecrets: [][]byte{secret("a")}},
			"OldSecrets[0]":                 {Secret: secret("a"), OldSecrets: [][]byte{nil}},
			"no such file":                  {Certificates: &Certificates{CertFile: "x", KeyFile: "y", CAFile: "z", ServerName: anyName}},
			"give ServerName":               {Secret: secret("a"), Certificates: &Certificates{CertFile: "x", KeyFile: "y", CAFile: "z"}},
		} {
			inner := w.plain(1)
			if _, err := New(inner, c); !errors.Is(err, transport.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want ErrInvalid with %q", err, want)
			}
			inner.Close()
		}
	})
}
