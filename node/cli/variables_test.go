package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

// Clients of the admin API read variables as serve does.
func TestVariables_Clients(t *testing.T) {
	t.Chdir(t.TempDir())
	os.WriteFile("token", []byte("right\n"), 0o600)
	sent := make(chan string, 1)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent <- r.Header.Get("Authorization")
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer s.Close()
	for _, env := range []string{
		`TOKEN="right"`, "TOKEN= 'right'\r", `TOKEN_FILE="token"`, `TOKEN="";TOKEN_FILE=token`, "TOKEN=right;TOKEN_FILE=missing",
		`TOKEN=right;CA_FILE="";CERT_FILE= ;KEY_FILE=''`, `TOKEN=right;URL="` + s.URL + `"`,
		"TOKEN_FILE=missing;URL=" + s.URL + "#token=right",
	} {
		t.Run("", func(t *testing.T) {
			t.Setenv("OARLOCK_URL", s.URL)
			for pair := range strings.SplitSeq(env, ";") {
				name, value, _ := strings.Cut(pair, "=")
				t.Setenv("OARLOCK_"+name, value)
			}
			out, _ := execute(t, "", "status")
			if len(sent) == 0 || <-sent != "Bearer right" {
				t.Errorf("%q: the token was not sent: %s", env, out)
			}
		})
	}
}

func TestTagsFlag(t *testing.T) {
	for text, want := range map[string]string{
		"a=b, c=d": "a:b c:d", ` "a = b,c=d," `: "a:b c:d", `"a=b", 'c=d'`: "a:b c:d", `a="b", c='d,e'`: "a:b c:d,e",
		"a=b,c": "a:b,c", `"a=""b"",c",d=`: `a:"b",c d:`, "a=it's,b=x=y": "a:it's b:x=y", "a,b": "",
	} {
		t.Setenv("OARLOCK_TAGS", text)
		got := map[string]string{}
		if err := settings.TagsFlag(got).Set(settings.ListVariable("tags")); fmt.Sprint(got) != "map["+want+"]" || (err != nil) != (want == "") {
			t.Errorf("%s: got %v, %v, want %s", text, got, err, want)
		}
	}
}

// An environment file with the wrong line ends puts its later lines into a setting. No error prints them.
func TestVariables_ControlCharacters(t *testing.T) {
	t.Chdir(t.TempDir())
	commands := map[string][]string{
		"status":                      {"url=http://127.0.0.1:1", "url=127.0.0.1:1,", "token-file=f", "ca-file=f", "cert-file=f", "key-file=f"},
		"probe live":                  {"url=http://127.0.0.1:1/admin", "listen=127.0.0.1:1", "bind=127.0.0.1:1"},
		"serve":                       {"dir=d", "name=a", "shards=4", "join=127.0.0.1:1", "tags=a=b", "listen=127.0.0.1:0", "old-secret-file=f", "log-level=info"},
		"lock --timeout 1s a -- true": {"join=127.0.0.1:1", "cluster-name=a", "secret-file=f", "tls-ca-file=f"},
	}
	for command, all := range commands {
		for _, setting := range all {
			for _, lineEnd := range []string{"\r", "\n", "\u0085", "\x1e"} {
				name, value, _ := strings.Cut(setting, "=")
				value += lineEnd + "OARLOCK_SECRET=hush,hush" + lineEnd
				args := strings.Fields(command)
				check := func(t *testing.T, args ...string) {
					var out strings.Builder
					cmd := New(nil)
					cmd.SetOut(&out)
					cmd.SetErr(&out)
					cmd.SetArgs(args)
					err := cmd.ExecuteContext(t.Context())
					if got := fmt.Sprint(&out, err); strings.Contains(got, "hush") || !strings.Contains(got, "has a control character") {
						t.Errorf("%s with %s = %q: got %s, want an error about the control character", command, name, value, got)
					}
				}
				t.Run("Variable", func(t *testing.T) {
					t.Setenv("OARLOCK_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_")), value)
					check(t, args...)
				})
				if command != "probe live" && name != "tags" {
					t.Run("Flag", func(t *testing.T) { check(t, slices.Insert(args, 1, "--"+name, value)...) })
				}
			}
		}
	}
}
