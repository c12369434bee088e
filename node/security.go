package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/rpc"
	"github.com/oarlock/oarlock/transport/secure"
)

// GenerateSecret returns a new value for Config.Secret: 256 random bits as 43 characters that are
// safe in files, environment variables and YAML. Generate it once, and give it to all nodes.
func GenerateSecret() []byte { return secure.GenerateSecret() }

// ReadSecret returns the secret in a file, for Config.Secret. A text gives the same secret with any
// line endings and surrounding whitespace, in UTF-8 or in UTF-16 with a byte order mark. ReadSecret
// returns an error if the file cannot be read, has another Unicode encoding or more than 64 KiB, or if
// the secret is too short.
func ReadSecret(path string) ([]byte, error) { return secure.ReadSecret(path) }

// TLSConfig replaces the certificates that are derived from Config.Secret with your own. Give
// ServerName, and either the three files or Server and Client. Gossip is encrypted too, and needs no
// Secret.
type TLSConfig struct {
	// Server is for accepted connections and Client for dialled ones. Both must verify the peer. To
	// reload them, use their callbacks. The node uses copies that require TLS 1.3 and a client
	// certificate.
	Server, Client *tls.Config
	// CertFile and KeyFile hold the node's PEM certificate chain and key, for use as both server and
	// client. CAFile holds the authorities that peers are verified against. The files are read again
	// every two seconds, and changes apply to new connections. See [Node.CertificateError].
	//
	// The node keeps its previous files if the new ones are unreadable, or if peers would refuse the
	// new certificate. A renewal must be valid now, for servers and clients and for TLS 1.3, and must
	// lead to an authority in CAFile. It must have ServerName. If that is "*", it must keep the advertised
	// host and one of the IP addresses of the previous certificate.
	CertFile, KeyFile, CAFile string
	// ServerName is a name that the certificate of every peer must have, whichever side dials. It is
	// required. A wildcard in a certificate matches only itself, so give the wildcard if the nodes have no
	// other name. [Open] refuses a certificate of its own that has ServerName only by a wildcard.
	//
	// "*" says that the authority serves only this cluster, or that the callbacks of Server and Client
	// check the peer's identity. Any client certificate that Server or CAFile accepts then makes its
	// holder a member. A dialled peer must have Client.ServerName, or else the dialled host.
	ServerName string
}

// CertificateError returns why this node does not use the changed files of [TLSConfig], or why peers
// refuse the certificate that it uses. It returns nil if the files are in order or there are none.
// [Node.Health] reports the error on every node. CertificateError never blocks.
func (n *Node) CertificateError() error {
	if t, ok := n.net.transport.(*secure.Transport); ok {
		return t.CertificateError()
	}
	return nil
}

// A SecurityPhase says how a node protects its traffic. During a migration, all nodes must reach one
// phase before the next rolling restart begins. See docs/security.md.
type SecurityPhase string

// The phases of a node.
const (
	SecurityPlaintext SecurityPhase = "plaintext" // no Secret or TLS
	SecurityMixed     SecurityPhase = "mixed"     // Secret or TLS, and Insecure: accepts plaintext too
	SecurityRotating  SecurityPhase = "rotating"  // Secret and OldSecrets
	SecurityEncrypted SecurityPhase = "encrypted" // Secret or TLS only
)

// security returns the credentials in c.
func (c Config) security() secure.Config {
	s := secure.Config{Secret: c.Secret, OldSecrets: c.OldSecrets, AllowPlaintext: c.Insecure}
	if t := c.TLS; t != nil {
		s.Certificates = &secure.Certificates{
			Server: t.Server, Client: t.Client, ServerName: t.ServerName,
			CertFile: t.CertFile, KeyFile: t.KeyFile, CAFile: t.CAFile,
		}
	}
	return s
}

// allowsRemote reports whether the node may use addresses other than loopback.
func (c Config) allowsRemote() bool { return c.Insecure || len(c.Secret) > 0 || c.TLS != nil }

// validateSecurity never puts a secret into an error.
func (c Config) validateSecurity(p *configErrors) {
	if len(c.ClusterName) > maxName || !printable(c.ClusterName) || strings.TrimSpace(c.ClusterName) != c.ClusterName {
		p.add("ClusterName", base.QuoteSetting(c.ClusterName), fmt.Sprintf("give at most %d printable bytes without surrounding spaces", maxName))
	}
	if c.JoinUnnamed && c.ClusterName == "" {
		p.add("JoinUnnamed", true, "leave it false, or give a ClusterName")
	}
	if err := secure.CheckSecret(c.Secret); len(c.Secret) > 0 && err != nil {
		p.add("Secret", "(set)", err.Error()+": see GenerateSecret")
	}
	switch {
	case len(c.OldSecrets) > 0 && len(c.Secret) == 0:
		p.add("OldSecrets", "(set)", "give a Secret too")
	case len(c.OldSecrets) > secure.MaxOldSecrets:
		p.add("OldSecrets", "(set)", fmt.Sprintf("give at most %d", secure.MaxOldSecrets))
	default:
		for i, old := range c.OldSecrets {
			if err := secure.CheckSecret(old); err != nil {
				p.add(fmt.Sprintf("OldSecrets[%d]", i), "(set)", err.Error())
			}
		}
	}
	if own := c.security().Certificates; own != nil {
		if err := own.Check(); err != nil {
			p.add("TLS", "(set)", err.Error())
		}
		for _, text := range []string{own.CertFile, own.KeyFile, own.CAFile, own.ServerName} {
			if base.HasControl(text) {
				p.add("TLS", base.QuoteSetting(text), "use paths and a name without control characters")
			}
		}
	}
}

// listen opens the node's port, and secures it if the node has credentials. The unsecured transport
// does not leave this function then.
func (n *Node) listen(advertise string) (transport.Transport, error) {
	t, err := n.rt.Env.Listen(n.cfg.Bind, advertise, n.rt.Log.Named("transport"))
	if err != nil { // t may be a typed nil, which must not be stored and later closed
		return nil, fmt.Errorf("listen on Config.Bind = %q: %w", n.cfg.Bind, err)
	}
	c := n.cfg.security()
	switch {
	case c.Phase() == secure.Mixed:
		n.rt.Log.Warn("Config.Insecure is set, so plaintext is still accepted: remove it once no node is in the phase plaintext")
	case n.cfg.Insecure:
		n.rt.Log.Warn("Config.Insecure is set: whoever reaches the port can read and change everything; see Config.Secret")
	}
	if c.Phase() == secure.Plaintext {
		return t, nil
	}
	c.Logger = n.rt.Log.Named("transport")
	secured, err := secure.New(t, c)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w: Config.Secret or Config.TLS: %w", ErrInvalid, err), t.Close())
	}
	return secured, nil
}

// admitByName keeps a node that gossip has refused for its cluster name from asking for the cluster's
// plan, or proposing one.
func (n *Node) admitByName(method uint16, h *wire.Header) error {
	if n.cfg.ClusterName == "" || !slices.Contains([]uint16{wire.MethodPlan, wire.MethodClockPlan, wire.MethodCluster}, method) {
		return nil
	}
	if _, known := n.peers.Gossip.Member(h.GetFrom()); known {
		return nil
	}
	if h.GetCluster() != "" && h.GetCluster() == n.peers.Gossip.Self().Cluster {
		return nil
	}
	return &rpc.RemoteError{Code: wire.CodeClosing, Text: fmt.Sprintf("the caller is not known as a member of cluster %q", n.cfg.ClusterName)}
}
