//go:build integration

package cli

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The status shows the time for a rollback, and upgrade finish ends that time unless a node objects.
func TestUpgrade_Finish(t *testing.T) {
	execute(t, "", "version") // The runtime's goroutine for signals must start outside the bubble.
	synctest.Test(t, func(t *testing.T) {
		holds := []uint32{0, 0, 6}
		c := nodetest.New(t, 3, &nodetest.Options{Formats: []uint32{7, 7, 7}, Config: func(i int, c *node.Config) { c.MaxFormat = holds[i] }})
		c.AwaitSettled()
		want := operate(t, c.Node(0))
		time.Sleep(5 * time.Second)
		want("status", "Rollback: possible for at least 2d23h; format 7 also waits because node node-2 holds", ExitOK)
		want("upgrade finish --yes", "node node-2 holds format 6", ExitError)
		c.Shutdown(2)
		holds[2] = 0
		c.Restart(2)
		time.Sleep(15 * time.Second)
		want("upgrade finish", "add --yes", ExitError)
		want("upgrade finish 7 --yes", "7", ExitError)
		want("status", "Rollback: possible for about 2d23h", ExitOK)
		want("upgrade finish --yes", "newest format", ExitOK)
		want("status", ", format 7\nShards:", ExitOK)
	})
}

// operate serves a node's admin API in virtual time. want runs a command and checks its output and exit code.
func operate(t *testing.T, n *node.Node) (want func(line, text string, code int)) {
	const token = "the-token-of-an-operator"
	var web nodetest.Web
	operator := admin.BearerTokens(map[string]admin.Access{token: {Permissions: admin.AllPermissions()}})
	server := &http.Server{Handler: admin.Handler(n, &admin.Options{Authorize: operator})}
	t.Cleanup(func() { server.Close() })
	go server.Serve(web.Listen("node:80")) // stops at Close
	return func(line, text string, code int) {
		t.Helper()
		var out bytes.Buffer
		cmd := New(&Options{HTTP: &http.Client{Transport: &http.Transport{DialContext: web.DialContext}}})
		cmd.SetIn(strings.NewReader(""))
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		cmd.SetArgs(strings.Fields(line + " --url http://node/admin#token=" + token))
		if got := ExitCode(cmd.Execute()); got != code || !strings.Contains(out.String(), text) {
			t.Errorf("%s: got %d, %q; want %d, %q", line, got, &out, code, text)
		}
	}
}
