package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/topology"
)

// A completed job in the wrong shard runs again. Where the old shards cannot expose a wrong key,
// import neither guesses a key nor accepts a pattern in silence.
func TestImport_Patterns(t *testing.T) {
	s := answering(t, map[string]any{"complete-job": struct{}{}})
	s.Start()
	const right, unchecked = "^invoice/([^/]+)/", "cannot be verified"
	for _, tc := range []struct {
		name     string
		shards   int
		patterns []string
		code     int
		want     string
	}{
		{"no pattern", 1, nil, ExitError, "no --pattern matches invoice/c0/may"},
		{"misspelled pattern", 1, []string{"^invoce/([^/]+)/", "(.*)"}, ExitError, "matches no name"},
		{"hidden pattern", 1, []string{"(.*)", right}, ExitError, "matches no name"},
		{"wrong group", 16, []string{"^invoice/[^/]+/(.*)"}, ExitError, "another shard"},
		{"one old shard", 1, []string{right}, ExitOK, unchecked},
		{"many old shards", 16, []string{right}, ExitOK, "invoice/c0/may  c0"},
	} {
		x := export{Version: exportVersion, Shards: tc.shards}
		for i := range 8 {
			key := fmt.Sprint("c", i)
			x.Jobs = append(x.Jobs, admin.Job{Shard: topology.ShardOf(key, tc.shards), Name: admin.Text("invoice/" + key + "/may")})
		}
		args := []string{"import", filepath.Join(t.TempDir(), "data.json"), "--yes"}
		b, _ := json.Marshal(x)
		os.WriteFile(args[1], b, 0o600)
		for _, p := range tc.patterns {
			args = append(args, "--pattern", p)
		}
		out, code := execute(t, s.URL, args...)
		if code != tc.code || !strings.Contains(out, tc.want) || tc.want != unchecked && strings.Contains(out, unchecked) {
			t.Errorf("%s: got exit code %d, want %d and %q in:\n%s", tc.name, code, tc.code, tc.want, out)
		}
	}
}
