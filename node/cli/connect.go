package cli

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
	"github.com/oarlock/oarlock/transport/secure"
)

// connect sets r.clients from the flags, the environment and the options, in that order of
// precedence. There is no flag for the token itself, because other users can read a process's
// arguments.
func (r *run) connect() error {
	if err := r.checkSettings("token-file"); err != nil {
		return err
	}
	addresses := splitAddresses(cmp.Or(r.url, settings.ListVariable("url"), r.opts.URL))
	if len(addresses) == 0 {
		return errors.New("no cluster is selected: set OARLOCK_URL or --url to the address of a node's admin API")
	}
	token, err := r.clientToken()
	if err != nil {
		return fmt.Errorf("read the token: %w", err)
	}
	client, err := r.httpClient()
	if err != nil {
		return err
	}
	r.atEnd(client.CloseIdleConnections)
	scheme := "http"
	for _, address := range addresses {
		u, err := parseAddress(address, scheme)
		if err != nil {
			return err
		}
		scheme = u.Scheme // "https://a:1,b:1" must not send the token to b in plaintext.
		if r.tokenFile == "" {
			// The dashboard's address, as the dev command prints it, works too. Its token comes
			// first, because the variable may hold the token of another cluster.
			token = cmp.Or(fragmentToken(u), token)
		}
		u.Fragment, u.RawFragment = "", ""
		r.clients = append(r.clients, &admin.Client{URL: strings.TrimSuffix(u.String(), "/"), Token: token, HTTP: client})
	}
	return nil
}

// checkSettings applies settings.Check to the settings of every connection, and to the other named ones.
func (r *run) checkSettings(others ...string) (err error) {
	given := map[string]string{"url": r.url, "token-file": r.tokenFile, "ca-file": r.caFile, "cert-file": r.certFile, "key-file": r.keyFile}
	for _, name := range append(others, "url", "ca-file", "cert-file", "key-file") {
		err = errors.Join(err, settings.Check(&pflag.Flag{Name: name}, given[name]))
	}
	return err
}

// parseAddress parses the address of an admin API. An address without a scheme gets the given scheme.
func parseAddress(address, scheme string) (*url.URL, error) {
	if !strings.Contains(address, "://") {
		address = scheme + "://" + address
	}
	u, err := url.Parse(address)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" {
		return nil, fmt.Errorf("the address %q is not valid: give a URL such as https://host:port/admin", printable.URL(address))
	}
	return u, nil
}

// clientToken returns the token to send. OARLOCK_TOKEN_FILE may be inherited from a node's service, and
// a command may need no token, so a problem with that file is only a warning.
func (r *run) clientToken() (string, error) {
	token, err := r.readToken(r.tokenFile)
	path := settings.Variable("token-file")
	if r.tokenFile != "" || path == "" {
		return token, err
	}
	switch fromFile, err := r.readToken(path); {
	case token == "" && err != nil:
		r.log.line("Warning: OARLOCK_TOKEN_FILE is ignored: %v", err)
	case token == "":
		token = fromFile
	case err == nil && fromFile != token:
		r.log.line("Warning: OARLOCK_TOKEN and OARLOCK_TOKEN_FILE differ. This command uses the former, and serve the latter.")
	}
	return token, nil
}

func (r *run) readToken(path string) (string, error) {
	token, err := r.input().ReadToken(path)
	if err == nil && token == "" && path != "" {
		r.log.line("Warning: %v is empty, so no token is sent.", settings.InputName(path))
	}
	return token, err
}

func fragmentToken(u *url.URL) string {
	if token, ok := strings.CutPrefix(u.Fragment, "token="); ok {
		return token
	}
	return ""
}

func (r *run) httpClient() (_ *http.Client, err error) {
	ca := cmp.Or(r.caFile, settings.Variable("ca-file"))
	cert, key := cmp.Or(r.certFile, settings.Variable("cert-file")), cmp.Or(r.keyFile, settings.Variable("key-file"))
	switch {
	case r.opts.HTTP != nil && ca+cert+key != "":
		return nil, errors.New("this program has its own TLS settings: give no certificate files")
	case r.opts.HTTP != nil:
		return r.opts.HTTP, nil
	case cert == "" && key != "":
		return nil, errors.New("a client key needs its certificate: set OARLOCK_CERT_FILE or --cert-file")
	case key == cert:
		key = ""
	}
	for _, path := range []*string{&ca, &cert, &key} {
		if *path == standardStream {
			if _, err := r.stdin(); err != nil {
				return nil, err
			}
			*path = os.Stdin.Name()
		}
	}
	config := &tls.Config{}
	if ca != "" {
		config.RootCAs, err = secure.ReadAuthorities(ca)
		if err != nil {
			return nil, fmt.Errorf("read the authorities: %w", err)
		}
	}
	if cert != "" {
		pair, err := secure.ReadKeyPair(cert, cmp.Or(key, cert))
		if err != nil {
			return nil, fmt.Errorf("read the client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config}}, nil
}
