package browsertest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

const (
	token = "the-token-of-the-browser-test"
	// configVariable makes the test binary run a node with the Config that it holds as JSON.
	configVariable = "OARLOCK_BROWSERTEST_NODE"
)

func TestMain(m *testing.M) {
	if config := os.Getenv(serviceVariable); config != "" {
		runService(config)
		return
	}
	config := os.Getenv(configVariable)
	if config == "" {
		os.Exit(m.Run())
	}
	c := node.Config{}
	check(json.Unmarshal([]byte(config), &c))
	c.Logger = hclog.NewNullLogger()
	must(node.Open(context.Background(), c))
	io.Copy(io.Discard, os.Stdin) // ends with the parent
}

// A cluster has one node in a process that can be killed, and the others in the test's process.
type cluster struct {
	nodes  []*node.Node
	victim *os.Process
	server *httptest.Server // of the first node
	url    string
}

func newCluster(t *testing.T, size int, c node.Config) *cluster {
	cl := &cluster{}
	c.Bind, c.Bootstrap, c.ClusterName = "127.0.0.1:0", size, "billing"
	for i := range size {
		c.Name, c.Zone, c.Dir = fmt.Sprint("app-", i), fmt.Sprintf("zone-%c", 'a'+i), t.TempDir()
		if i == size-1 {
			cl.victim = startProcess(t, c)
			break
		}
		n := open(t, c)
		cl.nodes, c.Join = append(cl.nodes, n), append(c.Join, n.Addr())
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, n := range cl.nodes {
		check(n.Ready(ctx))
	}
	cl.server, cl.url = serve(t, cl.nodes[0])
	return cl
}

func open(t *testing.T, c node.Config) *node.Node {
	c.Logger = hclog.NewNullLogger()
	n := must(node.Open(t.Context(), c))
	t.Cleanup(func() { n.Close() })
	return n
}

func serve(t *testing.T, n *node.Node) (server *httptest.Server, url string) {
	server = httptest.NewServer(http.StripPrefix("/ops/admin", admin.Handler(n, &admin.Options{
		Authorize: admin.BearerTokens(map[string]admin.Access{token: {User: "oncall", Permissions: admin.AllPermissions()}}),
		Audit:     slog.New(slog.DiscardHandler),
	})))
	t.Cleanup(server.Close)
	return server, server.URL + "/ops/admin"
}

func startProcess(t *testing.T, c node.Config) *os.Process {
	cmd := exec.CommandContext(t.Context(), must(os.Executable()))
	config := must(json.Marshal(c)) //nolint:staticcheck // TLS cannot be marshaled, but it is nil
	cmd.Env, cmd.Stderr = append(os.Environ(), configVariable+"="+string(config)), os.Stderr
	must(cmd.StdinPipe())
	check(cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	return cmd.Process
}

// patientConfig has sessions that outlast the pauses of a loaded machine.
func patientConfig(shards int) node.Config {
	return node.Config{Shards: shards, SessionTTL: 5 * time.Minute, RequestTimeout: patience}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
