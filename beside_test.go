//go:build integration

package oarlock_test

import (
	"fmt"
	"go/ast"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestBeside type-checks a service that uses oarlock beside other common modules. Either side can
// raise a shared dependency to a version that breaks the other. Run it under .ci/newest-go.
func TestBeside(t *testing.T) {
	if os.Getenv("OARLOCK_NIGHTLY") != "1" {
		t.Skip("the nightly run downloads the modules")
	}
	c := typeChecker{fset: token.NewFileSet(), files: map[string]*ast.File{}}
	t.Run("NewestReleases", func(t *testing.T) {
		c.checkService(t, "",
			"github.com/aws/aws-sdk-go-v2/config@latest",
			"github.com/getsentry/sentry-go@latest",
			"github.com/go-chi/chi/v5@latest",
			"github.com/hashicorp/raft@latest",
			"github.com/jackc/pgx/v5/pgxpool@latest",
			"github.com/nats-io/nats.go@latest",
			"github.com/prometheus/client_golang/prometheus/promhttp@latest",
			"github.com/redis/go-redis/v9@latest",
			"github.com/spf13/cobra@latest",
			"go.opentelemetry.io/otel/sdk/trace@latest",
			"google.golang.org/grpc@latest",
			"k8s.io/client-go/rest@latest",
		)
	})
	t.Run("OlderRaftWithTheDocumentedLine", func(t *testing.T) {
		page, err := os.ReadFile("docs/platforms.md")
		if err != nil {
			t.Fatal(err)
		}
		line := regexp.MustCompile(`(?m)^replace \S+/go-metrics .*\n`).Find(page)
		c.checkService(t, string(line), "github.com/hashicorp/raft@v1.7.3", "github.com/hashicorp/raft-boltdb/v2@v2.3.1")
	})
}

// checkService checks a new module that has the directives in its go.mod, and that imports oarlock
// and the packages, each given as path@version.
func (c typeChecker) checkService(t *testing.T, directives string, packages ...string) {
	root, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	var mod, source strings.Builder
	mod.WriteString("module service\ngo 1.26.0\n" + directives)
	for _, dir := range []string{"", "/node/oteltrace"} {
		fmt.Fprintf(&mod, "require %[1]s v0.0.0\nreplace %[1]s => %q\n", module+dir, filepath.Join(root, dir))
	}
	source.WriteString("package service\n")
	for _, p := range append([]string{module + "/node/app", module + "/node/oteltrace"}, packages...) {
		path, _, _ := strings.Cut(p, "@")
		fmt.Fprintf(&source, "import _ %q\n", path)
	}
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"go.mod": mod.String(), "service.go": source.String()} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.CommandContext(t.Context(), "go", append([]string{"get", "."}, packages...)...).CombinedOutput()
	t.Logf("go get:\n%s", out)
	if err != nil {
		t.Fatal(err)
	}
	c.check(t, "linux", "amd64", ".")
}
