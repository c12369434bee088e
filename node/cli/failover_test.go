//go:build integration

package cli

import (
	"bytes"
	"net/http"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/nodetest"
)

func TestSplitAddresses(t *testing.T) {
	for list, want := range map[string]string{
		" http://a/admin, https://b/admin,\n": "http://a/admin|https://b/admin",
		"a:80/admin b:80/admin,[::1]:80":      "a:80/admin|b:80/admin|[::1]:80",
		"a,b":                                 "a|b",
		"http://u:p,q,r@a/x,y#token=s,t":      "http://u:p,q,r@a/x,y#token=s,t",
		"http://u:1,2@a:80":                   "http://u:1,2@a:80",
		" , ":                                 "",
	} {
		if got := strings.Join(splitAddresses(list), "|"); got != want {
			t.Errorf("%q: got %q, want %q", list, got, want)
		}
	}
}

// serveAs answers like a node in the state that its host name describes.
func serveAs(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch route := path.Base(r.URL.Path); {
	case r.Host == "hung":
		<-r.Context().Done()
	case r.Host == "crashing" && route == "record":
		panic(http.ErrAbortHandler)
	case r.Host == "partitioned":
		w.Write([]byte(`{"verdict": "unavailable"}`))
	case route == "status":
		w.Write([]byte(`{"verdict": "healthy", "healthy": true, "node": "` + r.Host + `"}`))
	case route == "startup" && r.Host == "behind":
		w.Write([]byte(`{"reason": "catching up"}`))
	case route == "startup":
		w.Write([]byte(`{"started": true}`))
	default:
		w.Write([]byte(`{}`))
	}
}

// A command soon finds a node that works, and never repeats a change on another node.
func TestConnect_SeveralNodes(t *testing.T) {
	execute(t, "", "version") // The runtime's goroutine for signals must start outside the bubble.
	synctest.Test(t, func(t *testing.T) {
		var web nodetest.Web
		server := &http.Server{Handler: http.HandlerFunc(serveAs)}
		defer server.Close()
		for _, host := range []string{"good", "hung", "partitioned", "crashing", "behind"} {
			go server.Serve(web.Listen(host + ":80")) // stops at Close
		}
		for _, c := range []struct {
			line, want string
			code       int
		}{
			{"status --url good,behind", "Seen by:  good", ExitOK},
			{"status --url down,hung,partitioned,good", "Seen by:  good", ExitOK},
			{"status --url hung,partitioned", "Unavailable", ExitUnavailable},
			{"status --url down,gone", "http://gone", ExitError},
			{"put k v --url hung,good", "Using http://good", ExitOK},
			{"put k v --url crashing,good", "unknown", ExitUnknown},
			{"wait --url down,good", "http://down does not answer", ExitOK},
			{"wait --url good,behind --timeout 2s", "catching up", ExitError},
			{"wait --url down,gone --timeout 2s", "gave up waiting", ExitError},
		} {
			var out bytes.Buffer
			cmd, began := New(&Options{HTTP: &http.Client{Transport: &http.Transport{DialContext: web.DialContext}}}), time.Now()
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			cmd.SetArgs(strings.Fields(c.line))
			if code := ExitCode(cmd.Execute()); code != c.code || !strings.Contains(out.String(), c.want) || time.Since(began) > 3*time.Second {
				t.Errorf("%s: got %d, %q after %v; want %d, %q within 3s", c.line, code, &out, time.Since(began), c.code, c.want)
			}
		}
	})
}
