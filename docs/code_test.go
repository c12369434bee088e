//go:build integration

package docs_test

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Every Go block in the repository's Markdown compiles, and so do the programs in package comments.
func TestCode(t *testing.T) {
	pages := readPages(t)
	if !slices.ContainsFunc(pages["README.md"].blocks, func(b block) bool { return b.language == "go" }) {
		t.Fatal("found no Go code in README.md")
	}
	delete(pages, "docs/sharding.md") // Its code needs pgx, so the tests of examples/outbox compile and run it.
	for _, dir := range []string{"node", "node/task"} {
		pages[dir] = packageComment(t, dir)
	}
	if out, err := compile(t, pages); err != nil {
		t.Errorf("compile: %v\n%s", err, out)
	}
}

// packageComment returns a page with the code in a directory's doc.go, which must have some.
func packageComment(t *testing.T, dir string) page {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, dir, "doc.go"), nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	for _, part := range new(comment.Parser).Parse(file.Doc.Text()).Content {
		if code, ok := part.(*comment.Code); ok {
			source.WriteString(code.Text)
		}
	}
	if source.Len() == 0 {
		t.Fatalf("the package comment of %s has no code", dir)
	}
	return page{path: dir + "/doc", blocks: []block{{language: "go", line: 1, code: source.String()}}}
}

// An error in each kind of block is reported with its page and line.
func TestCode_Checker(t *testing.T) {
	pages := map[string]page{}
	for path, code := range map[string]string{
		"file.md":         "package main\nfunc main() { missing() }",
		"declarations.md": "\nvar _ node.Missing",
		"statements.md":   "fmt.Println(ctx)\nn.Missing()",
	} {
		pages[path] = parsePage(path, "```go\n"+code+"\n```\n")
	}
	out, err := compile(t, pages)
	for path := range pages {
		if want := path + ":3:"; err == nil || !strings.Contains(out, want) {
			t.Errorf("got %v and %q, want an error at %s", err, out, want)
		}
	}
}

// compile builds the code of the pages without linking it, and returns the compiler's output.
// An overlay places the packages inside the module, so nothing is written to the source tree.
func compile(t *testing.T, pages map[string]page) (string, error) {
	t.Helper()
	packages := importable(t)
	tmp := t.TempDir()
	write := func(name string, data []byte) string {
		path := filepath.Join(tmp, name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	overlay := map[string]string{}
	args := []string{"list", "-export", "-f", `{{""}}`, "-overlay", filepath.Join(tmp, "overlay.json")} // go build would link each program.
	for _, p := range pages {
		for _, b := range p.blocks {
			if b.language != "go" {
				continue
			}
			source, standalone := b.source(p.path, packages)
			dir := "./snippets/" + strings.TrimSuffix(p.path, ".md")
			if standalone {
				dir += fmt.Sprintf("/line%d", b.line)
			}
			overlay[fmt.Sprintf("%s/line%d.go", dir, b.line)] = write(strconv.Itoa(len(overlay)), []byte(source))
			args = append(args, dir)
		}
	}
	data, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		t.Fatal(err)
	}
	write("overlay.json", data)
	out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	return string(out), err
}

// source turns a block into a Go file. A standalone file needs a package of its own.
func (b block) source(path string, packages map[string]string) (source string, standalone bool) {
	const header = "package snippet\n"
	code := fmt.Sprintf("//line %s:%d\n%s", path, b.line, b.code)
	if _, err := parse(code, parser.PackageClauseOnly); err == nil {
		return code, b.fileName() == ""
	}
	file, err := parse(header+code, 0)
	if err != nil { // statements; the compiler reports any syntax error
		code = "func _(ctx context.Context, n *node.Node) error {\n" + code + "return nil\n}\n"
		file, _ = parse(header+code, 0)
	}
	return header + missingImports(file, packages) + code, false
}

func parse(source string, mode parser.Mode) (*ast.File, error) {
	return parser.ParseFile(token.NewFileSet(), "", source, mode)
}

// missingImports returns import lines for the packages that the file uses but does not import.
func missingImports(file *ast.File, packages map[string]string) string {
	imported := map[string]bool{}
	for _, spec := range file.Imports {
		name := packageName(strings.Trim(spec.Path.Value, `"`))
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imported[name] = true
	}
	var lines strings.Builder
	for n := range ast.Preorder(file) {
		selector, ok := n.(*ast.SelectorExpr)
		if !ok {
			continue
		}
		// The parser sets Obj for names that the file declares, such as local variables.
		if id, ok := selector.X.(*ast.Ident); ok && id.Obj == nil && !imported[id.Name] && packages[id.Name] != "" {
			imported[id.Name] = true
			fmt.Fprintf(&lines, "import %q\n", packages[id.Name])
		}
	}
	return lines.String()
}

// packageName returns the last element of an import path, ignoring a version suffix.
func packageName(path string) string {
	return filepath.Base(strings.TrimSuffix(path, "/v2"))
}

// importable maps package names to import paths, for the standard library and the public packages
// of this module. The module's packages win a conflict of names, and otherwise the shorter path.
func importable(t *testing.T) map[string]string {
	t.Helper()
	const format = `{{if ne .Name "main"}}{{.ImportPath}}{{end}}`
	out, err := exec.CommandContext(t.Context(), "go", "list", "-e", "-find", "-f", format, "std", root+"/...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	packages := map[string]string{}
	for path := range strings.FieldsSeq(string(out)) {
		if strings.Contains("/"+path+"/", "/internal/") || strings.HasPrefix(path, "vendor/") {
			continue
		}
		name := packageName(path)
		if old := packages[name]; old == "" || strings.Contains(path, ".") || len(path) < len(old) {
			packages[name] = path
		}
	}
	return packages
}
