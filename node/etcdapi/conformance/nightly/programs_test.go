//go:build nightly && linux

package nightly

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const patroniConfig = `
scope: test
name: p%[1]d
etcd3: {hosts: "%[2]s"}
restapi: {listen: "127.0.0.1:800%[1]d", connect_address: "127.0.0.1:800%[1]d"}
bootstrap:
  dcs: {ttl: 30, loop_wait: 2, retry_timeout: 12}
  initdb: [no-sync, {auth: trust}]
postgresql:
  listen: 127.0.0.1:543%[1]d
  connect_address: 127.0.0.1:543%[1]d
  data_dir: %[3]s/data
  bin_dir: %[4]s
  pgpass: %[3]s/pgpass
  parameters: {unix_socket_directories: "%[3]s", fsync: "off"}
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
`

// Patroni keeps its primary through all faults, and promotes the replica when the primary stops.
func TestPatroni(t *testing.T) {
	postgres, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if _, err := exec.LookPath("patroni"); err != nil || len(postgres) == 0 {
		t.Fatal("install Debian's packages patroni, python3-etcd and postgresql")
	}
	c := startOarlock(t)
	hasRole := func(i int, role string) error {
		_, err := request("GET", fmt.Sprintf("http://127.0.0.1:800%d/%s", i, role), "", http.StatusOK)
		return err
	}
	var members []*exec.Cmd
	for i, role := range []string{"primary", "replica"} {
		config := writeFile(t, fmt.Appendf(nil, patroniConfig, i, strings.Join(c.endpoints, ","), t.TempDir(), postgres[0]))
		members = append(members, start(t, "unshare", "--map-user=nobody", "patroni", config)) // PostgreSQL refuses root.
		await(t, "there is a "+role, func() error { return hasRole(i, role) })
	}
	c.injectFaults(func(string) { check(t, errors.Join(hasRole(0, "primary"), hasRole(1, "replica"))) })
	stop(members[0], syscall.SIGTERM)
	await(t, "the replica is promoted", func() error { return hasRole(1, "primary") })
	stop(members[1], syscall.SIGTERM)
}

// After all faults, kube-apiserver has every object that it created, in its lists and its watches.
func TestKubeAPIServer(t *testing.T) {
	if _, err := exec.LookPath("kube-apiserver"); err != nil {
		t.Fatal("install conda-forge's kubernetes-server, for example with PATH=$(.ci/conda kubernetes):$PATH")
	}
	c := startOarlock(t)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	keyFile := writeFile(t, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
	const server = "https://127.0.0.1:6443"
	start(t, "kube-apiserver", "--etcd-servers=http://"+strings.Join(c.endpoints, ",http://"), "--etcd-compaction-interval=10s",
		"--bind-address=127.0.0.1", "--advertise-address=10.97.0.1", "--service-cluster-ip-range=10.96.0.0/24",
		"--cert-dir="+t.TempDir(), "--token-auth-file="+writeFile(t, []byte("token,admin,1,system:masters\n")),
		"--service-account-issuer="+server, "--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile)
	call := func(method, path, body string, want ...int) (response string) {
		await(t, method+" "+path+" succeeds", func() (err error) {
			response, err = request(method, server+path, body, want...)
			return err
		})
		return response
	}
	call("GET", "/readyz", "", http.StatusOK)
	const objects = "/api/v1/namespaces/default/configmaps"
	created := 0
	c.injectFaults(func(string) {
		created++
		call("POST", objects, fmt.Sprintf(`{"metadata":{"name":"object-%d"}}`, created), http.StatusCreated, http.StatusConflict)
	})
	call("PUT", objects+"/object-1", `{"metadata":{"name":"object-1","resourceVersion":"1"}}`, http.StatusConflict)
	call("DELETE", objects+"/object-1", "", http.StatusOK)
	for query, want := range map[string]int{"": created - 1, "?limit=2": 2, "?watch=true&timeoutSeconds=2": created - 1} {
		if got := call("GET", objects+query, "", http.StatusOK); strings.Count(got, `"object-`) != want {
			t.Errorf("%q: got %s, want %d objects", query, got, want)
		}
	}
	call("GET", "/readyz", "", http.StatusOK)
}

func writeFile(t *testing.T, content []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, content, 0o600))
	return path
}

// request returns the body of a response that has one of the wanted codes.
func request(method, url, body string, want ...int) (string, error) {
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header.Set("Authorization", "Bearer token")
	selfSigned := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	response, err := (&http.Client{Transport: selfSigned, Timeout: 5 * time.Second}).Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	if err == nil && !slices.Contains(want, response.StatusCode) {
		err = fmt.Errorf("%s: %s: %s", url, response.Status, got)
	}
	return string(got), err
}
