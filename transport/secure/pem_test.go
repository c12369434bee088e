package secure

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"strings"
	"testing"
)

func authorityPEM(letter string) string {
	authority, _ := deriveAuthority(secret(letter))
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: authority.cert.Raw}))
}

// pemForms returns the ways in which a PEM file is saved or pasted.
func pemForms(s string) map[string]string {
	all := encodings(s)
	for name, lineEnd := range map[string]string{"CRLF": "\r\n", "CR": "\r", "one line": " ", "indented": "\n \t", "blank lines": " \n\n"} {
		all[name] = strings.ReplaceAll("\n"+s, "\n", lineEnd)
	}
	all["no final newline"] = strings.TrimSpace(s)
	all["no-break spaces"] = strings.ReplaceAll(s, " ", "\u00a0")
	all["typographic dashes"] = strings.ReplaceAll(s, "-----", "\u2014\u2013")
	all["description"] = "Bag Attributes\nsubject=CN = Zürich\n" + s
	return all
}

func wantAuthorities(t *testing.T, name, file, clean string) {
	t.Helper()
	want := x509.NewCertPool()
	want.AppendCertsFromPEM([]byte(clean))
	if got, err := newPEMFile(name, []byte(file)).authorities(); err != nil || !got.Equal(want) {
		t.Errorf("%s: got error %v, or other authorities than the clean file has", name, err)
	}
}

func TestAuthorities_JoinedFiles(t *testing.T) {
	a, b := authorityPEM("a"), authorityPEM("b")
	for firstName, first := range pemForms(a) {
		for secondName, second := range pemForms(b) {
			wantAuthorities(t, firstName+" + "+secondName, first+second, a+b)
		}
	}
}

// An authority that is commented out is not trusted.
func TestAuthorities_Comments(t *testing.T) {
	a, b := authorityPEM("a"), authorityPEM("b")
	wantAuthorities(t, "first line", "#"+a+b, b)
	wantAuthorities(t, "all lines", strings.ReplaceAll("\n"+a, "\n", "\n# ")+"\n"+b, b)
	wantAuthorities(t, "two on a line", "# "+strings.ReplaceAll(a+a, "\n", " ")+"\n"+b, b)
}

// No authority is dropped silently.
func TestReadAuthorities_Damaged(t *testing.T) {
	a, b := authorityPEM("a"), authorityPEM("b")
	for _, c := range []struct{ file, want string }{
		{"", "no PEM certificate"},
		{a + b[:100], "no END line"},
		{"\n" + a[:100] + b, "line 2: the CERTIFICATE has no END line"},
		{a + b[10:], "no BEGIN line"},
		{a + "# a comment without a line break" + b, "no BEGIN line"},
		{a + "#" + a + b[10:], "no BEGIN line"},
		{a + b[:50] + "*" + b[50:], "damaged"},
		{a + b[:50] + b[54:], "x509: malformed"},
		{a + "old " + b, "remove the text before"},
		{a + strings.ReplaceAll(b, "CERTIFICATE", "TRUSTED CERTIFICATE"), "convert the TRUSTED"},
	} {
		path := fileWith(t, c.file)
		if _, err := ReadAuthorities(path); err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), path) {
			t.Errorf("got %v, want the file and %q", err, c.want)
		}
	}
}

func TestReadKeyPair(t *testing.T) {
	files := issue(t, t.TempDir(), "billing.test", "a", "a")
	cert, _ := os.ReadFile(files.CertFile)
	key, _ := os.ReadFile(files.KeyFile)
	for name, file := range pemForms(string(key) + string(cert) + authorityPEM("a")) {
		path := fileWith(t, file)
		if pair, err := ReadKeyPair(path, path); err != nil || len(pair.Certificate) != 2 {
			t.Errorf("%s: got %d certificates and %v, want 2", name, len(pair.Certificate), err)
		}
	}
	for want, keyFile := range map[string]string{
		"passphrase":         fileWith(t, strings.ReplaceAll(string(key), "PRIVATE", "ENCRYPTED PRIVATE")),
		"no PEM private key": files.CertFile,
		"does not match":     issue(t, t.TempDir(), "billing.test", "a").KeyFile,
	} {
		if _, err := ReadKeyPair(files.CertFile, keyFile); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
