package secure

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/transport/internal/limit"
)

// reloadEvery is how often certificate files are read again.
const reloadEvery = 2 * time.Second

// credentials are what a process authenticates with.
type credentials struct {
	current   atomic.Pointer[configs]
	derived   bool     // the certificates come from the secrets
	proofKeys [][]byte // one for each secret, if the user's certificates are combined with secrets

	files  *Certificates // nil unless the certificates come from files
	loaded [][]byte      // the contents of the files in use; belongs to reload
}

func newCredentials(c Config) (*credentials, error) {
	cr := &credentials{derived: c.Certificates == nil}
	if cr.derived {
		derived, err := derivedConfigs(c.secrets())
		cr.current.Store(&derived)
		return cr, err
	}
	for _, secret := range c.secrets() {
		key, err := deriveKey(secret, proofLabel)
		if err != nil {
			return nil, fmt.Errorf("derive a key: %w", err)
		}
		cr.proofKeys = append(cr.proofKeys, key)
	}
	own := *c.Certificates
	if own.Server != nil {
		hardened := configs{own.Server.Clone(), own.Client}.harden(own.ServerName)
		cr.current.Store(&hardened)
		return cr, nil
	}
	// A relative path must keep its meaning if the process changes its working directory.
	for _, path := range []*string{&own.CertFile, &own.KeyFile, &own.CAFile} {
		abs, err := filepath.Abs(*path)
		if err != nil {
			return nil, err
		}
		*path = abs
	}
	cr.files = &own
	_, err := cr.reload()
	return cr, err
}

func (c *credentials) server() *tls.Config { return c.current.Load().server }

// client returns the configuration for dialling addr.
func (c *credentials) client(addr string) *tls.Config {
	config := c.current.Load().client
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName = limit.Host(addr)
	}
	return config
}

// watch reloads the files until ctx ends. While they are unusable, as they may be in the middle of
// an update, the last good certificates stay in use.
func (c *credentials) watch(ctx context.Context, log hclog.Logger) {
	tick := time.NewTicker(reloadEvery)
	defer tick.Stop()
	var lines limit.Lines
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		changed, err := c.reload()
		if changed {
			log.Info("reloaded certificates")
		}
		if err != nil {
			if _, ok := lines.Note("", time.Now()); ok {
				log.Warn("cannot reload certificates, keeping the previous ones", "err", err)
			}
		}
	}
}

// reload reads the files, and uses them if they have changed and are valid.
func (c *credentials) reload() (changed bool, err error) {
	var pem [][]byte
	for _, path := range []string{c.files.CertFile, c.files.KeyFile, c.files.CAFile} {
		b, err := os.ReadFile(path)
		if err != nil {
			return false, err
		}
		pem = append(pem, bytes.TrimPrefix(b, []byte("\uFEFF")))
	}
	if slices.EqualFunc(pem, c.loaded, bytes.Equal) {
		return false, nil
	}
	cert, err := tls.X509KeyPair(pem[0], pem[1])
	if err != nil {
		return false, fmt.Errorf("load %s and %s: %w", c.files.CertFile, c.files.KeyFile, err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem[2]) {
		return false, fmt.Errorf("%s holds no PEM certificate", c.files.CAFile)
	}
	hardened := mutualConfigs(cert, roots).harden(c.files.ServerName)
	c.current.Store(&hardened)
	c.loaded = pem
	return true, nil
}
