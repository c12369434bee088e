//go:build integration

package compat_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// Requests are forwarded in both directions between each release and the working tree, and each runs
// once. The handler sees the client's address unless one of the two nodes runs 0.1.0.
func TestMixed_Forward(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	tree := rig.BuildTree(t)
	for _, version := range rig.Releases(t) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			forwardBeside(t, version, tree)
		})
	}
}

func forwardBeside(t *testing.T, version, tree string) {
	config := rig.Config{"Tags": map[string]string{"http": "127.0.0.1:0"}}
	c := rig.New(t, 3, rig.BuildRelease(t, version), config)
	runs := map[int]int{} // by owner
	for upgraded := 1; upgraded <= 2; upgraded++ {
		c.Stop(upgraded - 1)
		c.Start(upgraded-1, tree, config)
		c.AwaitReady()
		runs[upgraded-1] = 0
		oldest := func(i int) bool { return version == oldestRelease && i >= upgraded }
		seen, k := map[[2]int]bool{}, 0
		c.Await("every node has forwarded to every other", func() bool {
			k++
			for from := range c.Len() {
				// A 0.1.0 node repeats a request if a 0.1.0 handler sets Oarlock-Owner.
				setOwner := !oldest(from) || upgraded == c.Len()-1
				sent := strings.Repeat("x", k%2)
				client, text := post(t, fmt.Sprintf("http://%s/%d", c.Must(from, protocol.Request{Op: "http"}).Value, k), sent, setOwner)
				if strings.Contains(text, "nothing was done") {
					continue
				}
				var owner, run int
				var addr string
				if _, err := fmt.Sscanf(text, "node-%d %d %s", &owner, &run, &addr); err != nil || !strings.HasSuffix(text, " "+sent+"\n") {
					t.Fatalf("through node %d: got %q: %v", from, text, err)
				}
				runs[owner]++
				if run != runs[owner] {
					t.Fatalf("from node %d to %d: the handler has run %d times for %d requests", from, owner, run, runs[owner])
				}
				if !oldest(from) && !oldest(owner) && addr != client {
					t.Errorf("from node %d to %d: the handler saw %s, want %s", from, owner, addr, client)
				}
				seen[[2]int{from, owner}] = true
			}
			return len(seen) == c.Len()*c.Len()
		})
	}
}

// post returns the client's own address and the text of the response.
func post(t *testing.T, url, body string, setOwner bool) (client, text string) {
	t.Helper()
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) { client = info.Conn.LocalAddr().String() },
	})
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if setOwner {
		r.Header.Set("Set-Owner", "me")
	}
	res, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return client, string(b)
}
