//go:build integration

package check

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"
)

// The ports can be fixed, because the sandbox has a loopback interface of its own.
const apiURL = "https://127.0.0.1:6443"

const kubeconfig = `
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: %q, insecure-skip-tls-verify: true}}]
users: [{name: test, user: {token: %q}}]
`

const machineJSON = `{
	"metadata": {"name": "machine-%[1]d", "labels": {"kubernetes.io/hostname": "machine-%[1]d", "topology.kubernetes.io/zone": "zone-%[2]d"}},
	"status": {"capacity": {"cpu": "8", "memory": "32Gi", "pods": "110"}, "conditions": [{"type": "Ready", "status": "True"}]}
}`

const volumeJSON = `{
	"metadata": {"name": "volume-%d"},
	"spec": {"capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/unused"}}
}`

var (
	errNotFound = errors.New("not found")
	errRefused  = errors.New("refused for now")
)

// An api is a client of the API server.
type api struct {
	client *http.Client
	token  string
}

// startControlPlane starts etcd and Kubernetes' API server, controller manager and scheduler. The
// cluster has six machines in three zones, and enough volumes.
func startControlPlane(t *testing.T) *api {
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}
	a := &api{client: &http.Client{Transport: transport}, token: rand.Text()}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	config := sandboxPath(".kube", "config")
	must(t, errors.Join(
		os.Mkdir(sandboxPath(".kube"), 0o700),
		os.WriteFile(config, fmt.Appendf(nil, kubeconfig, apiURL, a.token), 0o600),
		os.WriteFile(sandboxPath("tokens"), []byte(a.token+",test,test,system:masters"), 0o600),
		os.WriteFile(sandboxPath("key"), pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}), 0o600),
	))

	startDaemon(t, "etcd", "--data-dir=/run/etcd")
	startDaemon(t, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
		"--advertise-address="+bridgeAddr, "--service-cluster-ip-range=10.96.0.0/24", "--cert-dir=certs", "--token-auth-file=tokens",
		"--service-account-issuer="+apiURL, "--service-account-key-file=key", "--service-account-signing-key-file=key",
		"--feature-gates=PodTopologyLabelsAdmission=true",
		"--disable-admission-plugins=TaintNodesByCondition,ServiceAccount") // Their controllers do not run.
	await(t, "the API server is ready", func() error { return a.do(t.Context(), "GET", "/readyz", nil, nil) })
	startDaemon(t, "kube-scheduler", "--kubeconfig="+config, "--leader-elect=false", "--secure-port=0")
	startDaemon(t, "kube-controller-manager", "--kubeconfig="+config, "--leader-elect=false", "--secure-port=0",
		"--controllers=deployment,replicaset,statefulset,disruption,endpointslice,garbagecollector,persistentvolume-binder,pvc-protection")
	for i := range 6 {
		must(t, a.do(t.Context(), "POST", "/api/v1/nodes", fmt.Appendf(nil, machineJSON, i, i%3), nil))
	}
	for i := range 20 {
		must(t, a.do(t.Context(), "POST", "/api/v1/persistentvolumes", fmt.Appendf(nil, volumeJSON, i), nil))
	}
	return a
}

// startDaemon starts a program that runs until the test ends.
func startDaemon(t *testing.T, name string, args ...string) {
	log, err := openLog(name)
	must(t, err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = sandboxPath(), log, log
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
}

// do sends a request with a JSON body, and decodes the answer into result unless that is nil.
func (a *api) do(ctx context.Context, method, path string, body []byte, result any) error {
	request, err := http.NewRequestWithContext(ctx, method, apiURL+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+a.token)
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	answer, err := send(a.client, request)
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(answer, result)
}

// send returns the body of a successful response.
func send(client *http.Client, request *http.Request) ([]byte, error) {
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode < http.StatusMultipleChoices {
		return body, err
	}
	switch response.StatusCode {
	case http.StatusNotFound:
		err = errNotFound
	case http.StatusTooManyRequests:
		err = errRefused
	default:
		err = errors.New(response.Status)
	}
	return nil, fmt.Errorf("%s %s: %w: %s", request.Method, request.URL.Path, err, bytes.TrimSpace(body))
}

// await repeats a check until it succeeds.
func await(t *testing.T, what string, check func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 7*time.Minute)
	defer cancel()
	for err := check(); err != nil; err = check() {
		if !sleep(ctx, time.Second) {
			t.Fatalf("gave up waiting until %s: %v", what, err)
		}
	}
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
