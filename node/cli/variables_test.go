package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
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
