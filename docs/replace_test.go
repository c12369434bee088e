//go:build integration

package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

// With the replace directives of platforms.md, a service builds and forms a cluster, although it
// requires a later Pebble v1 and uses a fork of memberlist.
func TestEmbedding_Replacements(t *testing.T) {
	if os.Getenv("OARLOCK_NIGHTLY") != "1" {
		t.Skip("the nightly run downloads the modules and builds the service")
	}
	read := func(path string) string {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	mod := "module service\nrequire github.com/cockroachdb/pebble v1.1.5\n" +
		"require github.com/oarlock/oarlock v0.0.0\nreplace github.com/oarlock/oarlock => " + strconv.Quote(root) + "\n"
	for _, line := range regexp.MustCompile(`(?m)^(replace|go) \S*\..*\n`).FindAllString(read("../go.mod")+read("platforms.md"), -1) {
		mod += line
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-mod=mod", ".")
	cmd.Dir = t.TempDir()
	for name, text := range map[string]string{"go.mod": mod, "go.sum": read("../go.sum"), "service_test.go": serviceTest} {
		if err := os.WriteFile(filepath.Join(cmd.Dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s\nwith this go.mod:\n%s", err, out, mod)
	}
}

const serviceTest = `package service

import (
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/nodetest"
)

func TestCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { nodetest.New(t, 3, nil).AwaitSettled() })
}
`
