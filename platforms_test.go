//go:build integration

package oarlock_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestPlatforms type-checks the module, its tests and its dependencies for each platform in the
// table of docs/platforms.md. It works from source and generates no code, which is many times
// cheaper than go vet with a cold cache. OARLOCK_PLATFORMS is "docs", or a list such as
// "linux/386 netbsd/amd64".
func TestPlatforms(t *testing.T) {
	platforms := strings.Fields(os.Getenv("OARLOCK_PLATFORMS"))
	if len(platforms) == 0 {
		t.Skip("set OARLOCK_PLATFORMS=docs to run it; .ci/run all does")
	}
	if platforms[0] == "docs" {
		platforms = documentedPlatforms(t)
	}
	c := typeChecker{fset: token.NewFileSet(), files: map[string]*ast.File{}}
	for _, p := range platforms {
		t.Run(p, func(t *testing.T) {
			goos, goarch, _ := strings.Cut(p, "/")
			c.check(t, goos, goarch, "./node")
		})
	}
}

// documentedPlatforms returns the platforms in the rows "Production" and "Development".
func documentedPlatforms(t *testing.T) []string {
	page, err := os.ReadFile("docs/platforms.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\| (Production|Development) .*$`).FindAllString(string(page), -1)
	if len(rows) != 2 {
		t.Fatalf("got %d rows of platforms in docs/platforms.md, want 2", len(rows))
	}
	return regexp.MustCompile(`\w+/\w+`).FindAllString(strings.Join(rows, " "), -1)
}

// A typeChecker keeps parsed files from one platform to the next.
type typeChecker struct {
	fset  *token.FileSet
	files map[string]*ast.File
}

// sourcePackage is a package as `go list` describes it.
type sourcePackage struct {
	ImportPath, Dir string
	Standard        bool
	GoFiles         []string
	ImportMap       map[string]string
	Error           *struct{ Err string }
}

// check type-checks the module in the working directory. Of other modules, it checks the function
// bodies only in the dependencies of the package service.
func (c typeChecker) check(t *testing.T, goos, goarch, service string) {
	linked := map[string]bool{} // what a service links; other dependencies serve only the tests
	for _, p := range listFor(t, goos, goarch, service) {
		linked[p.ImportPath] = !p.Standard
	}
	done := map[string]*types.Package{"unsafe": types.Unsafe}
	for _, p := range listFor(t, goos, goarch, "-test", "-tags=integration", "./...") { // dependencies come first
		if p.Error != nil {
			t.Errorf("%s: %s", p.ImportPath, p.Error.Err)
		}
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") {
			continue
		}
		path, _, _ := strings.Cut(p.ImportPath, " ") // a test variant is "path [path.test]"
		bodies := linked[path] || strings.HasPrefix(path, module)
		config := types.Config{
			IgnoreFuncBodies: !bodies,
			Sizes:            types.SizesFor("gc", goarch),
			Importer:         checkedImports{done, p.ImportMap},
			Error: func(err error) {
				if bodies {
					t.Error(err)
				}
			},
		}
		done[p.ImportPath], _ = config.Check(path, c.fset, c.parse(t, p, bodies), nil)
	}
}

func (c typeChecker) parse(t *testing.T, p sourcePackage, bodies bool) (files []*ast.File) {
	for _, name := range p.GoFiles {
		name = filepath.Join(p.Dir, name)
		if c.files[name] == nil {
			f, err := parser.ParseFile(c.fset, name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range f.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && !bodies && fn.Body != nil {
					fn.Body.List = nil // saves memory
				}
			}
			c.files[name] = f
		}
		files = append(files, c.files[name])
	}
	return files
}

// listFor lists packages and their dependencies for a platform.
func listFor(t *testing.T, goos, goarch string, args ...string) (all []sourcePackage) {
	var stderr bytes.Buffer
	args = append([]string{"list", "-e", "-deps", "-json=ImportPath,Dir,Standard,GoFiles,ImportMap,Error"}, args...)
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %v: %v\n%s", args, err, stderr.Bytes())
	}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p sourcePackage
		if err := d.Decode(&p); err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

// checkedImports resolves the imports of one package among those that are already checked.
type checkedImports struct {
	done    map[string]*types.Package
	renamed map[string]string
}

func (i checkedImports) Import(path string) (*types.Package, error) {
	if to, ok := i.renamed[path]; ok {
		path = to
	}
	if p := i.done[path]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("package %s is not available", path)
}
