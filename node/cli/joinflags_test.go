//go:build unix

package cli

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

// Wrong arguments of serve, lock and once fail before any node is contacted, and name the cause.
func TestJoinFlags_Errors(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		env, args string
		code      int
		want      string
	}{
		{"", "lock a true", 125, "then --"},
		{"", "lock -- true", 125, "one name"},
		{"", "lock a b -- true", 125, "one name"},
		{"", "lock  -- true", 125, "0 bytes"},
		{"", "lock a ls -l", 125, "NAME -- COMMAND"},
		{"", "lock a -- true", 125, "OARLOCK_JOIN"},
		{"", "lock a -- ./missing", 127, "missing"},
		{"", "lock a -- /dev/null", 126, "permission"},
		{"", "lock --join 127.0.0.1 a -- true", 125, `--join = "127.0.0.1"`},
		{"", "lock --secret-file= a -- true", 125, "empty"},
		{"", "lock --permits 0 a -- true", 125, "--permits 0"},
		{"", "lock --permits 2 --shared a -- true", 125, "not both"},
		{"", "lock --wait 1s --no-wait a -- true", 125, "not both"},
		{"", "lock --shard 1 --shard-key k a -- true", 125, "shard-key"},
		{"", "lock --kill-after -1s a -- true", 125, "--kill-after"},
		{"", "lock --held-exit-code 256 a -- true", 125, "8 bits"},
		{"", "once --keep 0s a -- true", 125, "forever"},
		{"", "once --keep 99999999d a -- true", 125, "3650d"},
		{"", "serve --bind 127.0.0.1:0", 1, "--dir"},
		{"OARLOCK_BOOTSTRAP=three", "serve", 1, "OARLOCK_BOOTSTRAP"},
		{"OARLOCK_REPLICAS=2", "serve", 1, "--replicas = 2"},
		{"OARLOCK_REPLICAS=2", "serve --replicas 4", 1, "--replicas = 4"},
		{"OARLOCK_TOKEN=short", "serve", 1, "16 visible"},
		{"", "serve --token-file /dev/null", 1, "16 visible"},
		{"", "serve --listen-cert-file missing", 1, "--listen-cert-file"},
	} {
		t.Run(c.args, func(t *testing.T) {
			if name, value, ok := strings.Cut(c.env, "="); ok {
				t.Setenv(name, value)
			}
			cmd := New(nil)
			cmd.SetArgs(strings.Split(c.args, " "))
			cmd.SetErr(io.Discard)
			if err := cmd.Execute(); ExitCode(err) != c.code || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %d, %v, want %d and %q", ExitCode(err), err, c.code, c.want)
			}
		})
	}
}

func TestSeedAddresses(t *testing.T) {
	want := []string{"a:1", "[::1]:2", "b.c:3"}
	if got := settings.SeedAddresses([]string{`["a:1", [::1]:2]`, "b.c:3;"}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
