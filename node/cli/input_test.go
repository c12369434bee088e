package cli

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/admin"
)

func writeFile(t *testing.T, contents string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(contents), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// A text file means the same however an editor or a shell has saved it.
func TestInput_TextFiles(t *testing.T) {
	s := answering(t, map[string]any{"record": admin.Written{}})
	api := s.Config.Handler
	s.Config.ErrorLog, s.Config.Handler = log.New(io.Discard, "", 0), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer the-token" {
			api.ServeHTTP(w, r)
		}
	})
	s.StartTLS()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	const export = `{"oarlock_export": 1, "shards": 1, "records": [{"shard": 1, "key": "k", "value": "v"}]}` + "\n"
	for name, save := range map[string]func(string) string{
		"BOM and CRLF": func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n") },
		"indented":     func(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") },
		"UTF-16LE":     func(s string) string { return "\xff\xfe" + strings.Join(strings.Split(s, ""), "\x00") + "\x00" },
		"UTF-16BE":     func(s string) string { return "\xfe\xff\x00" + strings.Join(strings.Split(s, ""), "\x00") },
	} {
		out, _ := execute(t, s.URL, "import", writeFile(t, save(export)), "--yes", "--pattern", "(.*)",
			"--ca-file", writeFile(t, save(ca)), "--token-file", writeFile(t, save("the-token\n")))
		if !strings.Contains(out, "Imported 1") {
			t.Errorf("%s: got %q, want an import", name, out)
		}
	}
	for _, c := range [][2]string{
		{"status --ca-file", ca + ca[:len(ca)/2]},
		{"status --token-file", "two\nlines"},
		{"status --token-file", "\n"},
		{"import", ""},
		{"import", export + export},
		{"status --cert-file", "no certificate"},
		{"import", strings.Replace(export, `"v"`, "\"caf\xe9\"", 1)},
	} {
		path := writeFile(t, c[1])
		if out, code := execute(t, s.URL, append(strings.Fields(c[0]), path)...); code != ExitError || !strings.Contains(out, path) {
			t.Errorf("%s with %.20q: got %d, %q; want an error that names the file", c[0], c[1], code, out)
		}
	}
}

// A number or a duration is never read as something else.
func TestInput_Flags(t *testing.T) {
	s := answering(t, nil)
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"error": {"code": "invalid", "message": %q}}`, r.URL.RawQuery)
	})
	s.Start()
	for line, want := range map[string]string{
		"put k v --ttl 0s":                         "omit --ttl",
		"put k v --ttl -1s":                        "omit --ttl",
		"jobs complete j --shard 1 --keep 0 --yes": "omit --keep",
		"status --timeout -1s":                     "negative",
		"put k v --shard 010 --if-revision 09":     "if_revision=9&key=k&shard=10",
		"put k -1.5":                               "put -- before it",
		"put k -----BEGIN":                         "put -- before it",
		"version":                                  "Cluster formats:  6 to ",
		"--version":                                "Cluster formats:  6 to ",
	} {
		if out, _ := execute(t, s.URL, strings.Fields(line)...); !strings.Contains(out, want) {
			t.Errorf("%s: got %.100q, want %q", line, out, want)
		}
	}
}

// Options print no credential of any of their addresses.
func TestOptions_PrintNoCredential(t *testing.T) {
	var out bytes.Buffer
	o := &Options{URL: "http://a.test/#token=hunter2,http://u:hunter2@b.test"}
	fmt.Fprintf(&out, "%v %+v %#v", o, *o, o)
	slog.New(slog.NewJSONHandler(&out, nil)).Info("", "options", o)
	if got := out.String(); strings.Contains(got, "hunter2") || !strings.Contains(got, "b.test") {
		t.Errorf("got %s, want the addresses without credentials", got)
	}
}
