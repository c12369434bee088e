package etcdapi_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi"
)

func realServer(t *testing.T) *etcdapi.Server {
	n := must(node.Open(t.Context(), node.Config{
		Name: "a", Dir: t.TempDir(), Bind: "127.0.0.1:0", Bootstrap: 1, Replicas: 1, Shards: 1, Logger: hclog.NewNullLogger(),
	}))
	server := must(etcdapi.Serve(n, "test"))
	t.Cleanup(func() { must(0, errors.Join(server.Close(), n.Close())) })
	return server
}

// mutualTLS returns a configuration for both sides, with one self-signed certificate.
func mutualTLS() *tls.Config {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	pool := x509.NewCertPool()
	pool.AddCert(must(x509.ParseCertificate(der)))
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		RootCAs:      pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
	}
}

// One port serves gRPC and JSON, with and without TLS.
func TestServer_Listen(t *testing.T) {
	for scheme, config := range map[string]*tls.Config{"http": nil, "https": mutualTLS()} {
		url := scheme + "://" + must(realServer(t).Listen("127.0.0.1:0", &etcdapi.ListenOptions{TLS: config})).String()
		client := must(clientv3.New(clientv3.Config{Endpoints: []string{url}, TLS: config}))
		defer client.Close()
		revision := must(client.Put(t.Context(), "a", "b")).Header.Revision
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true}, Timeout: time.Minute}
		for _, step := range []struct{ method, path, body, want string }{
			{"GET", "/version", "", `"etcdserver":"3.7.0"`},
			{"GET", "/health", "", `"health":"true"`},
			{"POST", "/v3/kv/range", `{"key":"YQ=="}`, fmt.Sprintf(`"mod_revision":"%d"`, revision)},
			{"POST", "/v3beta/kv/put", `{}`, "etcdserver: key is not provided"},
			{"POST", "/v3/watch", `{"create_request":{"key":"YQ==","start_revision":1}}`, `"value":"Yg=="`},
			{"POST", "/v3/lease/grant", `{"ID":7,"TTL":600}`, `"ID":"7"`},
			{"POST", "/v3/lease/keepalive", `{"ID":7}`, `"TTL":"600"`},
			{"POST", "/v3/lock/lock", `{"name":"bA==","lease":7}`, `"key":"bC83"`},
			{"POST", "/v3/election/campaign", `{"name":"ZQ==","lease":7,"value":"dg=="}`, `"lease":"7"`},
			{"POST", "/v3/election/observe", `{"name":"ZQ=="}`, `"value":"dg=="`},
			{"POST", "/v3/cluster/member/list", `{}`, url},
		} {
			response, err := web.Do(must(http.NewRequest(step.method, url+step.path, strings.NewReader(step.body))))
			if err != nil {
				t.Fatal(err)
			}
			var got json.RawMessage
			for messages := json.NewDecoder(response.Body); !strings.Contains(string(got), step.want); {
				if err := messages.Decode(&got); err != nil {
					t.Fatalf("%s: got %s, %v, want %s", url+step.path, got, err, step.want)
				}
			}
			_ = response.Body.Close()
		}
	}
}

// An address beyond loopback needs client certificates, and a port that needs them refuses other clients.
func TestServer_Listen_RequiresCertificates(t *testing.T) {
	server := realServer(t)
	optional, anyAuthority := mutualTLS(), mutualTLS()
	optional.ClientAuth = tls.VerifyClientCertIfGiven
	anyAuthority.ClientCAs = nil
	for name, config := range map[string]*tls.Config{"plaintext": nil, "optional": optional, "any authority": anyAuthority} {
		if _, err := server.Listen(":0", &etcdapi.ListenOptions{TLS: config}); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", name, err)
		}
	}
	config := mutualTLS()
	addr := must(server.Listen("127.0.0.1:0", &etcdapi.ListenOptions{TLS: config}))
	anonymous := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: config.RootCAs}}}
	if response, err := anonymous.Get("https://" + addr.String() + "/version"); err == nil {
		_ = response.Body.Close()
		t.Error("a client without a certificate got an answer")
	}
}
