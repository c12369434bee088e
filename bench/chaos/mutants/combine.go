package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// switchVariable is the environment variable that names the active mutant of a combined build.
const switchVariable = "OARLOCK_MUTANT"

// sources are the files that a build replaces or adds, by path.
type sources map[string]string

// combine puts mutants into one build, because compiling a mutant takes much longer than running it.
// A mutant that changes more than the body of a function needs a separate build, which combine returns
// under the mutant's name.
func combine(root string, mutants []mutant) (combined sources, separate map[string]sources, err error) {
	combined, separate = sources{}, map[string]sources{}
	branches := map[string][]branch{}
	for _, m := range mutants {
		path, broken, err := m.apply(root)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", m.name, err)
		}
		original, err := os.ReadFile(path)
		if err != nil {
			return nil, nil, err
		}
		b, ok := newBranch(m.name, string(original), broken)
		if !ok {
			separate[m.name] = sources{path: broken}
			continue
		}
		combined[path], branches[path] = string(original), append(branches[path], b)
		combined[filepath.Join(filepath.Dir(path), "active_mutant.go")] = fmt.Sprintf(
			`package %s; import "os"; var activeMutant = os.Getenv(%q)`, filepath.Base(m.pkg), switchVariable)
	}
	for path, all := range branches {
		// Inserting from the end keeps the other offsets valid.
		slices.SortFunc(all, func(a, b branch) int { return cmp.Compare(b.offset, a.offset) })
		for _, b := range all {
			combined[path] = combined[path][:b.offset] + b.code + combined[path][b.offset:]
		}
	}
	return combined, separate, nil
}

// A branch is code for the start of a function. If its mutant is active, the branch runs the broken
// body and returns.
type branch struct {
	offset int // in the original file
	code   string
}

// newBranch returns a mutant's branch, if the two files differ only in the body of one function.
func newBranch(name, original, broken string) (b branch, ok bool) {
	file, err := parser.ParseFile(token.NewFileSet(), "", broken, parser.SkipObjectResolution)
	if err != nil {
		return b, false // The separate build reports the error.
	}
	offset := func(p token.Pos) int { return int(p - file.FileStart) }
	for _, decl := range file.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok || f.Body == nil {
			continue
		}
		start, end := offset(f.Body.Pos())+1, offset(f.Body.End())
		if !strings.HasPrefix(original, broken[:start]) || !strings.HasSuffix(original, broken[end:]) {
			continue
		}
		call := "func()" + broken[offset(f.Type.Params.End()):end] + "()" // with the function's results
		if f.Type.Results == nil {
			call += "; return"
		} else {
			call = "return " + call
		}
		return branch{start, fmt.Sprintf("if activeMutant == %q { %s };", name, call)}, true
	}
	return b, false
}
