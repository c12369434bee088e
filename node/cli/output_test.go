package cli

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

const hostile = "x\x1b[2J\a\r\b\t\u009b\u202e\x7f\xff\nFORGED"

// execute runs a command in this process, and returns all that it printed.
func execute(t *testing.T, url string, args ...string) (out string, code int) {
	var b bytes.Buffer
	cmd := New(nil)
	cmd.SetOut(&b)
	cmd.SetErr(&b)
	cmd.SetIn(strings.NewReader(""))
	cmd.SetArgs(append(args, "--url", url))
	code = ExitCode(cmd.ExecuteContext(t.Context()))
	return b.String(), code
}

// answering returns a server that answers each route with the value for its name.
func answering(t *testing.T, answers map[string]any) *httptest.Server {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		answer, ok := answers[path.Base(r.URL.Path)]
		if !ok {
			w.WriteHeader(http.StatusInternalServerError)
			answer = map[string]any{"error": admin.Error{Code: "unknown_outcome", Message: strings.ReplaceAll(hostile, "\n", "")}}
		}
		json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(s.Close)
	return s
}

// filled returns a T with the hostile text in every string, and one element in every collection.
func filled[T any]() (v T) {
	var fill func(reflect.Value)
	fill = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.String:
			v.SetString(hostile)
		case reflect.Int, reflect.Int64:
			v.SetInt(1)
		case reflect.Uint64:
			v.SetUint(1)
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem())
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(v.Index(0))
		case reflect.Map:
			if m, ok := v.Addr().Interface().(*map[string]string); ok {
				*m = map[string]string{hostile: hostile}
			}
		case reflect.Struct:
			for i := range v.NumField() {
				if v.Field(i).CanSet() {
					fill(v.Field(i))
				}
			}
		}
	}
	fill(reflect.ValueOf(&v).Elem())
	return v
}

func pageOf[T any]() admin.Page[T] { return admin.Page[T]{Items: []T{filled[T]()}} }

// No text from the cluster can control the terminal or forge a line, in tables, JSON or errors.
func TestOutput_HostileText(t *testing.T) {
	loop := filled[admin.LoopDetail]()
	loop.Scheduled = true
	s := answering(t, map[string]any{
		"status": filled[admin.Status](), "members": pageOf[admin.Member](), "shards": pageOf[admin.Shard](),
		"plan": pageOf[admin.Move](), "events": pageOf[admin.Event](), "locks": pageOf[admin.Lock](),
		"lock-summary": filled[admin.LockSummary](), "jobs": pageOf[admin.Job](), "schedules": filled[admin.Schedules](),
		"schedule-runs": pageOf[admin.ScheduleRun](), "unhealthy-instances": filled[admin.UnhealthyInstances](),
		"loops": pageOf[admin.Loop](), "loop": loop, "loop-key-result": filled[admin.LoopKeyResult](), "loop-keys": pageOf[admin.LoopFailure](),
		"pools": filled[admin.Pools](), "partitions": pageOf[admin.Partition](),
		"entity-kinds": pageOf[admin.EntityKind](), "entity-messages": pageOf[admin.EntityMessage](), "entity": filled[admin.Entity](),
		"services": pageOf[admin.Service](), "records": pageOf[admin.Record](), "election": filled[admin.Election](),
	})
	s.Start()
	for _, line := range []string{
		"status", "members", "shards", "plan", "events", "locks list", "locks summary", "jobs list", "cron list",
		"pools list", "pools show @", "pools partitions x", "entities list", "entities messages", "entities messages x @", "entities show x @", "cron history x", "services --unhealthy",
		"loops list", "loops show x", "loops pause x", "loops delete @", "loops skip @ 2027-01-04T02:00:00Z",
		"loops finish @ 2027-01-04T02:00:00Z", "loops failing x", "loops retry @ @", "loops redo @ 2027-01-04T02:00:00Z @", "loops drop @ 2027-01-04T02:00:00Z @",
		"services", "list --values", "leader @", "locks release @ 1", "jobs forget @", "cron pause x", "delete @", "drain @",
	} {
		for _, format := range []string{"--json=false", "--json"} {
			args := strings.Fields(line + " " + format)
			for i := range args {
				args[i] = strings.ReplaceAll(args[i], "@", hostile)
			}
			out, _ := execute(t, s.URL, args...)
			if !harmless(out) || strings.Contains(out, "\nFORGED") || !strings.Contains(out, "FORGED") && !strings.Contains(out, "base64") {
				t.Errorf("%s %s: got %q, want the text, escaped", line, format, out)
			}
		}
	}

	var b bytes.Buffer
	out := newStream(&b)
	out.restoreReport(filled[node.RestoreReport](), []string{"a", hostile})
	out.backup(hostile, filled[node.BackupInfo]())
	if !harmless(b.String()) || strings.Contains(b.String(), "\nFORGED") {
		t.Errorf("reports: got %q, want the text escaped", b.String())
	}
	if _, code := execute(t, s.URL, "put", "k", "v"); code != ExitUnknown {
		t.Errorf("a write with an unknown outcome: got exit code %d, want %d", code, ExitUnknown)
	}
}

// Status and plan fit a screen, however many shards and nodes there are, and status never hides a
// node that is down behind those that are fine.
func TestOutput_LargeCluster(t *testing.T) {
	status := admin.Status{Verdict: node.VerdictDegraded, Cluster: "c", Shards: 512, ShardsDegraded: 512}
	var plan admin.Page[admin.Move]
	for i := range 512 {
		status.Problems = append(status.Problems, fmt.Sprint("problem ", i))
		status.Members = append(status.Members, admin.Member{Name: fmt.Sprint("node-", i), State: "alive", Up: i != 400})
		plan.Items = append(plan.Items, admin.Move{Shard: i + 1, From: []string{"a"}, To: []string{"b", "c"}[i%2:], Why: "drain"})
	}
	status.Members[500].Unfit = node.UnfitSlowDisk
	status.Members[500].Release = "v2"
	s := answering(t, map[string]any{"status": status, "plan": plan})
	s.Start()
	for command, want := range map[string]string{"status": "\nnode-400 ", "plan": "\nplanned  256 "} {
		out, _ := execute(t, s.URL, command)
		if strings.Count(out, "\n") > 40 || len(out) > 2000 || !strings.Contains(out, want) {
			t.Errorf("%s: want a short text with %q, got:\n%s", command, want, out)
		}
	}
	if out, _ := execute(t, s.URL, "status"); !regexp.MustCompile(`node-500 .* unfit: its disk is slow, release v2`).MatchString(out) {
		t.Errorf("want the unfit node with its reason, got:\n%s", out)
	}
}

// A server's certificate is verified, against --ca-file if that is given.
func TestConnect_TLS(t *testing.T) {
	s := answering(t, map[string]any{"status": admin.Status{Healthy: true}})
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600)
	if out, code := execute(t, s.URL, "status"); code != ExitError || !strings.Contains(out, "certificate") {
		t.Errorf("without the authority: got %d, %q; want an error about the certificate", code, out)
	}
	if out, code := execute(t, s.URL, "status", "--ca-file", ca); code != ExitOK {
		t.Errorf("with the authority: got %d, %q; want success", code, out)
	}
}

// The token in a dashboard's address is meant for that cluster. A token from the environment may
// belong to another one.
func TestConnect_TokenInURL(t *testing.T) {
	t.Setenv("OARLOCK_TOKEN", "production")
	r := &run{app: &app{url: "http://127.0.0.1:1/#token=local"}}
	if err := r.connect(); err != nil || r.clients[0].Token != "local" {
		t.Errorf("got %+v, %v; want the token of the address", r.clients, err)
	}
}

// The status of a stuck bootstrap shows which of its nodes is missing.
func TestOutput_PendingBootstrap(t *testing.T) {
	var b bytes.Buffer
	newStream(&b).status(admin.Status{Pending: []string{"id-a", "id-lost"}, Members: []admin.Member{{ID: "id-a", Name: "a"}}})
	if want := "needs the nodes a, id-lost (not seen)\n"; !strings.Contains(b.String(), want) {
		t.Errorf("want %q in:\n%s", want, &b)
	}
}

// A bar is drawn only on a terminal, and is gone afterwards.
func TestProgress(t *testing.T) {
	t.Setenv("TERM", "xterm")
	for terminal, want := range map[bool]string{
		false: "",
		true:  "\r\x1b[K\x1b[?7lDraining [======                  ] \"\\x1b\"\x1b[?7h\r\x1b[K",
	} {
		var b bytes.Buffer
		r := &run{console: console{log: &stream{w: &b, terminal: terminal}}}
		p := r.progress("Draining")
		p.update(1, 4, "\x1b")
		p.clear()
		if b.String() != want {
			t.Errorf("terminal %v: got %q, want %q", terminal, b.String(), want)
		}
	}
}
