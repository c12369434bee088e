//go:build integration

package oarlock_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// In every module of the repository, the first clause of an if or a switch only declares a value
// that the statement tests. Readers overlook any other action in that place.
func TestFirstClausesOnlyDeclare(t *testing.T) {
	files := token.NewFileSet()
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != "." && strings.HasPrefix(entry.Name(), "."):
			return filepath.SkipDir
		case entry.IsDir() || filepath.Ext(path) != ".go":
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil || ast.IsGenerated(file) {
			return err
		}
		for n := range ast.Preorder(file) {
			if hidesAction(n) {
				t.Errorf("%s: move the first clause to a line of its own", files.Position(n.Pos()))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The check rejects each kind of hidden action, and accepts declarations of tested values.
func TestHidesAction(t *testing.T) {
	for statement, want := range map[string]bool{
		"if ok {}":                          false,
		"if v, err := f(); err != nil {}":   false,
		"switch v := f(); v {}":             false,
		"switch v := f(); { case v > 0: }":  false,
		"switch v := f(); v.(type) {}":      false,
		"if mu.Unlock(); ok {}":             true,
		"if c <- 1; ok {}":                  true,
		"if n++; n > 1 {}":                  true,
		"if s.n = f(); s.n > 1 {}":          true,
		"if v := f(); ok { g(v) }":          true,
		"if ok {} else if f(); done {}":     true,
		"switch v := f(); { case ok: v() }": true,
		"switch f(); v.(type) {}":           true,
	} {
		function, err := parser.ParseExpr("func() {" + statement + "}")
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(slices.Collect(ast.Preorder(function)), hidesAction); got != want {
			t.Errorf("%s: got %t, want %t", statement, got, want)
		}
	}
}

// hidesAction reports whether n has a first clause that declares no value that n tests.
func hidesAction(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.IfStmt:
		return n.Init != nil && !declaresFor(n.Init, n.Cond)
	case *ast.TypeSwitchStmt:
		return n.Init != nil && !declaresFor(n.Init, n.Assign)
	case *ast.SwitchStmt:
		var tested []ast.Expr
		if n.Tag != nil {
			tested = append(tested, n.Tag)
		}
		for _, clause := range n.Body.List {
			tested = append(tested, clause.(*ast.CaseClause).List...)
		}
		return n.Init != nil && !slices.ContainsFunc(tested, func(e ast.Expr) bool { return declaresFor(n.Init, e) })
	}
	return false
}

// declaresFor reports whether clause declares a name that occurs in condition.
func declaresFor(clause ast.Stmt, condition ast.Node) bool {
	declaration, ok := clause.(*ast.AssignStmt)
	if !ok || declaration.Tok != token.DEFINE {
		return false
	}
	for n := range ast.Preorder(condition) {
		used, ok := n.(*ast.Ident)
		if ok && slices.ContainsFunc(declaration.Lhs, func(e ast.Expr) bool { return e.(*ast.Ident).Name == used.Name }) {
			return true
		}
	}
	return false
}
