package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/oarlock/oarlock/node/admin"
)

// connect returns the client that the flags, the environment and the options describe, in that
// order of precedence. There is no flag for the token itself, because other users can read a
// process's arguments.
func (a *app) connect() (*admin.Client, error) {
	address := strings.TrimSpace(cmp.Or(a.url, os.Getenv("OARLOCK_URL"), a.opts.URL))
	if address == "" {
		return nil, errors.New("no cluster is selected: set OARLOCK_URL or --url to the address of a node's admin API")
	}
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the address of the admin API is not valid: give a URL such as https://host:port/admin")
	}
	// The dashboard's address, as the dev command prints it, works too. Its token comes first,
	// because the variable may hold the token of another cluster.
	token := cmp.Or(fragmentToken(u), os.Getenv("OARLOCK_TOKEN"))
	u.Fragment, u.RawFragment = "", ""
	if a.tokenFile != "" {
		b, err := os.ReadFile(a.tokenFile)
		if err != nil {
			return nil, fmt.Errorf("read the token: %w", err)
		}
		token = strings.TrimPrefix(string(b), "\ufeff")
	}
	client, err := a.httpClient()
	return &admin.Client{URL: strings.TrimSuffix(u.String(), "/"), Token: strings.TrimSpace(token), HTTP: client}, err
}

func fragmentToken(u *url.URL) string {
	if token, ok := strings.CutPrefix(u.Fragment, "token="); ok {
		return token
	}
	return ""
}

func (a *app) httpClient() (*http.Client, error) {
	ca := cmp.Or(a.caFile, os.Getenv("OARLOCK_CA_FILE"))
	cert, key := cmp.Or(a.certFile, os.Getenv("OARLOCK_CERT_FILE")), cmp.Or(a.keyFile, os.Getenv("OARLOCK_KEY_FILE"))
	if a.opts.HTTP != nil {
		if ca+cert+key != "" {
			return nil, errors.New("this program has its own TLS settings: give no certificate files")
		}
		return a.opts.HTTP, nil
	}
	config := &tls.Config{}
	if ca != "" {
		pem, err := os.ReadFile(ca)
		if err != nil {
			return nil, fmt.Errorf("read the authorities: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("read the authorities: %s has no PEM certificate", ca)
		}
	}
	if cert+key != "" {
		pair, err := tls.LoadX509KeyPair(cert, cmp.Or(key, cert))
		if err != nil {
			return nil, fmt.Errorf("read the client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config}}, nil
}
