package main

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
)

var (
	//go:embed overlay/runtime.go.txt
	runtimeFile []byte
	//go:embed overlay/synctest.go.txt
	synctestFile []byte
	//go:embed overlay/syncmap.go.txt
	syncMapFile []byte
	//go:embed overlay/bridge.go.txt
	bridgeFile []byte
	//go:embed overlay/reset.go.txt
	resetFile []byte
)

// An overlay maps paths to the contents that the go command sees there instead of the files on disk.
type overlay map[string][]byte

// overlayIndex is the file that the go command's flag -overlay names.
type overlayIndex struct{ Replace map[string]string }

// patchStandardLibrary returns the files that replace or extend the standard library below src.
func patchStandardLibrary(src string, hooks []hook) (overlay, error) {
	files := overlay{
		filepath.Join(src, "runtime/replay.go"):          runtimeFile,
		filepath.Join(src, "testing/synctest/replay.go"): synctestFile,
		filepath.Join(src, "internal/sync/replay.go"):    syncMapFile,
	}
	for _, h := range hooks {
		path := filepath.Join(src, h.file)
		text, err := files.read(path)
		if err != nil {
			return nil, err
		}
		pkg, offset, err := locate(text, h.function)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", h.file, err)
		}
		files[path] = slices.Concat(text[:offset], []byte(" "+h.statement+";"), text[offset:])

		// The runtime imports its package maps, so that package cannot import the runtime.
		bridge := filepath.Join(filepath.Dir(path), "replay.go")
		if files[bridge] == nil && pkg != "maps" {
			files[bridge] = inPackage(bridgeFile, pkg)
		}
	}
	return files, nil
}

func (o overlay) read(path string) ([]byte, error) {
	if text, found := o[path]; found {
		return text, nil
	}
	return os.ReadFile(path)
}

// write stores the files in dir, and returns the argument of the go command's flag -overlay. The
// result includes the index in the file base, unless that name is empty.
func (o overlay) write(dir, base string) (string, error) {
	index := overlayIndex{Replace: map[string]string{}}
	if base != "" {
		text, err := os.ReadFile(base)
		if err != nil {
			return "", err
		}
		if err := json.Unmarshal(text, &index); err != nil {
			return "", fmt.Errorf("%s: %w", base, err)
		}
	}
	for path, text := range o {
		stored := filepath.Join(dir, fmt.Sprint(len(index.Replace), ".go"))
		if err := os.WriteFile(stored, text, 0o600); err != nil {
			return "", err
		}
		index.Replace[path] = stored
	}
	text, err := json.Marshal(index)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, text, 0o600)
}

// locate returns a file's package, and the offset after the opening brace of the function.
func locate(text []byte, function string) (pkg string, offset int, err error) {
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, "", text, parser.SkipObjectResolution)
	if err != nil {
		return "", 0, err
	}
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil && nameOf(f) == function {
			return file.Name.Name, set.Position(f.Body.Lbrace).Offset + 1, nil
		}
	}
	return "", 0, fmt.Errorf("the function %s is missing", function)
}

// nameOf returns "F" for a function and "T.M" for a method.
func nameOf(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	receiver := f.Recv.List[0].Type
	if pointer, ok := receiver.(*ast.StarExpr); ok {
		receiver = pointer.X
	}
	if generic, ok := receiver.(*ast.IndexListExpr); ok {
		receiver = generic.X
	}
	return fmt.Sprint(receiver, ".", f.Name)
}

// inPackage fills in the package clause of an embedded file.
func inPackage(file []byte, pkg string) []byte {
	return bytes.Replace(file, []byte("PACKAGE"), []byte(pkg), 1)
}
