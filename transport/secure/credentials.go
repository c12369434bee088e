package secure

import (
	"crypto/tls"
	"fmt"
	"sync/atomic"

	"github.com/oarlock/oarlock/transport/internal/limit"
)

// credentials are what a process authenticates with.
type credentials struct {
	current atomic.Pointer[configs]
	derived bool // the certificates come from the secrets
	// proofKeys has one key for each secret, if the user's certificates are combined with secrets.
	// fmt does not follow these pointers when it prints a Transport.
	proofKeys []*[32]byte
	reloader  *reloader // nil unless the certificates come from files
}

func newCredentials(c Config, addr string) (*credentials, error) {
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
		cr.proofKeys = append(cr.proofKeys, (*[32]byte)(key))
	}
	own := *c.Certificates
	if own.Server != nil {
		hardened := configs{own.Server.Clone(), own.Client}.harden(own.requiredName())
		cr.current.Store(&hardened)
	} else {
		var err error
		cr.reloader, err = newReloader(own, addr, &cr.current)
		if err != nil {
			return nil, err
		}
	}
	return cr, cr.current.Load().checkOwnWildcards(own.requiredName())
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
