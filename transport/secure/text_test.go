package secure

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func inUTF16(s string, order binary.ByteOrder) string {
	b, _ := binary.Append(nil, order, utf16.Encode([]rune(s)))
	return string(b)
}

// encodings returns s as editors and shells save it.
func encodings(s string) map[string]string {
	all := map[string]string{}
	for name, s := range map[string]string{"": s, " with BOM": "\uFEFF" + s} {
		all["UTF-8"+name] = s
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			wide, _ := binary.Append(nil, order, []rune(s))
			all["UTF-32 "+order.String()+name] = string(wide)
			all["UTF-16 "+order.String()+name] = inUTF16(s, order)
		}
	}
	return all
}

func fileWith(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestDecodeText(t *testing.T) {
	for _, want := range []string{"", "50", "{\"café\": \"🚣\"}\r\n"} {
		for name, file := range encodings(want) {
			if got := DecodeText([]byte(file)); string(got) != want {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
	for _, other := range []string{"1\x00", "1\x00\x00\x00", "\xff\xfea", "\xff\xfe\x00\xd8", "caf\xe9"} {
		if got := DecodeText([]byte(other)); string(got) != other {
			t.Errorf("got %q, want %q unchanged", got, other)
		}
	}
}

// A secret admits a node with a clean copy, however the file was saved. The bytes from which
// release 0.2.0 derives its keys stay a secret too.
func TestSecret_Encodings(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		text := string(secret("a")) + "\nsecond line\n"
		clean, i := w.secure(1, Config{Secret: []byte(text)}), 1
		for name, file := range encodings(strings.ReplaceAll(text, "\n", "\r\n")) {
			s, err := ReadSecret(fileWith(t, file))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			i++
			if _, _, err := connect(t, w.secure(i, Config{Secret: s}), clean); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if strings.HasPrefix(name, "UTF-16") && strings.HasSuffix(name, "BOM") {
				file = strings.ReplaceAll(text, "\n", "\r\n")
			}
			if got, want := (Config{Secret: s}).secrets()[0], trim([]byte(file)); !bytes.Equal(got, want) {
				t.Errorf("%s: got the secret %q, want %q", name, got, want)
			}
		}
	})
}

func FuzzText(f *testing.F) {
	for _, file := range encodings("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n") {
		f.Add([]byte(file))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if text := DecodeText(b); !utf8.Valid(text) && !bytes.HasSuffix(b, text) {
			t.Errorf("%q became %q, want UTF-8 or the same bytes", b, text)
		}
		file := newPEMFile("the-file", bytes.Clone(b))
		if _, _, err := keyPair(file, file); err != nil && !strings.Contains(err.Error(), file.path) {
			t.Errorf("got %v, want the name of the file", err)
		}
	})
}
