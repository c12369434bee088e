package secure

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxPEMFile bounds a PEM file, in case the path names a device or the wrong file.
const maxPEMFile = 16 << 20

// ReadAuthorities returns the certificates in a PEM file. The file may be several files joined, in
// any Unicode encoding, with any line endings and indentation. Text between the blocks, and blocks
// that are commented out, are ignored. A damaged certificate is an error that names the file and the
// line. A file without certificates is an error too.
func ReadAuthorities(path string) (*x509.CertPool, error) {
	f, err := readPEM(path)
	if err != nil {
		return nil, err
	}
	return f.authorities()
}

// ReadKeyPair returns the certificate chain and the private key in two PEM files, which may be the
// same file. It accepts the same forms as [ReadAuthorities].
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := readPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key := cert
	if keyFile != certFile { // A pipe can be read only once.
		key, err = readPEM(keyFile)
		if err != nil {
			return tls.Certificate{}, err
		}
	}
	pair, _, err := keyPair(cert, key)
	return pair, err
}

// A pemFile is the ASCII text of a PEM file, with LF line endings.
type pemFile struct{ path, text string }

// A pemBlock is the text between a BEGIN and an END marker.
type pemBlock struct {
	kind, body string
	line       int // of the BEGIN marker
}

func readPEM(path string) (pemFile, error) {
	b, err := readFile(path, maxPEMFile)
	return newPEMFile(path, b), err
}

// newPEMFile reduces b to ASCII. Dropping all other bytes decodes PEM in every Unicode encoding,
// even if files with different encodings were joined.
func newPEMFile(path string, b []byte) pemFile {
	// Word processors replace the hyphens of a marker with dashes, which must not be dropped.
	b = []byte(strings.NewReplacer("\u2010", "-", "\u2011", "-", "\u2013", "--", "\u2014", "---", "\u2212", "-", "\u00a0", " ").Replace(string(b)))
	ascii := slices.DeleteFunc(b, func(c byte) bool { return c == 0 || c >= utf8.RuneSelf })
	return pemFile{path, string(unixLines(ascii))}
}

func (f pemFile) errorAt(line int, format string, args ...any) error {
	return fmt.Errorf("%s, line %d: %w", f.path, line, fmt.Errorf(format, args...))
}

// blocks splits the file. It replaces pem.Decode, which silently skips a block that it cannot read.
func (f pemFile) blocks() ([]pemBlock, error) {
	marker := regexp.MustCompile(`-+ ?(BEGIN|END) +([A-Z0-9 ]*(?:CERTIFICATE|PRIVATE KEY|PKCS7)) ?-{1,5}`)
	var (
		blocks   []pemBlock
		open     *pemBlock
		disabled bool // the latest BEGIN marker is commented out
		endDue   bool // that comment has no other text, so its block may have a plain END marker
	)
	line, end := 1, 0
	for _, m := range marker.FindAllStringSubmatchIndex(f.text, -1) {
		before, begins, kind := f.text[end:m[0]], f.text[m[2]:m[3]] == "BEGIN", f.text[m[4]:m[5]]
		line, end = line+strings.Count(before, "\n"), m[1]
		prefix := strings.TrimSpace(before[strings.LastIndex(before, "\n")+1:])
		comment := strings.IndexAny(prefix, "#;/") == 0 || disabled && !strings.Contains(before, "\n")
		switch {
		case open != nil && (begins || kind != open.kind):
			return nil, f.errorAt(open.line, "the %s has no END line", open.kind)
		case open != nil:
			open.body = before
			blocks, open = append(blocks, *open), nil
		case comment:
			disabled, endDue = true, begins && strings.Trim(prefix, "#;/ \t") == ""
		case begins && prefix != "":
			return nil, f.errorAt(line, "remove the text before BEGIN %s, or comment the block out with #", kind)
		case begins:
			open, disabled, endDue = &pemBlock{kind: kind, line: line}, false, false
		case endDue:
			disabled, endDue = false, false
		default:
			return nil, f.errorAt(line, "the %s has no BEGIN line, or that line is joined to a comment", kind)
		}
	}
	if open != nil {
		return nil, f.errorAt(open.line, "the %s has no END line", open.kind)
	}
	return blocks, nil
}

func (f pemFile) decode(b pemBlock) ([]byte, error) {
	body := regexp.MustCompile(`\A(\s*[\w-]+:.*\n)+`).ReplaceAllString(b.body, "") // RFC 1421 headers
	der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
	if err != nil {
		return nil, f.errorAt(b.line, "the %s is damaged: %w", b.kind, err)
	}
	return der, nil
}

// certificates returns at least one certificate, or an error.
func (f pemFile) certificates() ([]*x509.Certificate, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	var certs []*x509.Certificate
	for _, b := range blocks {
		if strings.HasSuffix(b.kind, "PRIVATE KEY") {
			continue
		}
		if b.kind != "CERTIFICATE" {
			return nil, f.errorAt(b.line, "convert the %s block to a plain CERTIFICATE", b.kind)
		}
		der, err := f.decode(b)
		if err != nil {
			return nil, err
		}
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, f.errorAt(b.line, "%w", err)
		}
		certs = append(certs, cert)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s holds no PEM certificate", f.path)
	}
	return certs, nil
}

func (f pemFile) authorities() (*x509.CertPool, error) {
	certs, err := f.certificates()
	if err != nil {
		return nil, err
	}
	return poolOf(certs), nil
}

// privateKey returns the first private key as canonical PEM.
func (f pemFile) privateKey() ([]byte, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	for _, b := range blocks {
		switch {
		case b.kind == "ENCRYPTED PRIVATE KEY" || strings.Contains(b.body, ",ENCRYPTED"):
			return nil, f.errorAt(b.line, "the private key is encrypted: remove its passphrase")
		case strings.HasSuffix(b.kind, "PRIVATE KEY"):
			der, err := f.decode(b)
			return pem.EncodeToMemory(&pem.Block{Type: b.kind, Bytes: der}), err
		}
	}
	return nil, fmt.Errorf("%s holds no PEM private key", f.path)
}

// keyPair returns the pair and its parsed chain, which begins with the leaf.
func keyPair(certFile, keyFile pemFile) (tls.Certificate, []*x509.Certificate, error) {
	chain, err := certFile.certificates()
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	key, err := keyFile.privateKey()
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	var certs []byte
	for _, c := range chain {
		certs = append(certs, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	pair, err := tls.X509KeyPair(certs, key)
	if err != nil {
		return tls.Certificate{}, nil, fmt.Errorf("load the first certificate of %s with %s: %w", certFile.path, keyFile.path, err)
	}
	return pair, chain, nil
}

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

// readFile returns the content of a file of at most limit bytes.
func readFile(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	if len(b) > limit {
		return nil, fmt.Errorf("%s has more than %d bytes", path, limit)
	}
	return b, err
}
