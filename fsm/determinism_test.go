package fsm

import (
	"go/ast"
	"go/parser"
	"go/token"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Five replicas of one log reach the same result for each entry and the same final state. They
// differ in processor count, batching, crashes, restarts and snapshots. If Apply depended on map
// iteration order anywhere, each replica would see a different order.
//
// See https://github.com/hashicorp/nomad/pull/13725.
func TestDeterminism_SameLogSameResults(t *testing.T) {
	ref, es, want := generate(t, 67, nightly(underRace(600, 150), 1500))
	before := runtime.GOMAXPROCS(0)
	defer runtime.GOMAXPROCS(before)
	for i, procs := range []int{1, 2, 4, 8, 16} {
		runtime.GOMAXPROCS(procs)
		p := &replica{t: t, r: rand.New(rand.NewPCG(67, uint64(i))), id: 1}
		p.open(vfs.NewCrashableMem())
		p.follow(ref, es, want)
		p.close()
	}
}

// The package uses no clock, randomness, goroutines or operating system calls, so its behaviour
// depends only on the log.
//
// See https://github.com/hashicorp/nomad/pull/13725.
func TestDeterminism_DependsOnlyOnTheLog(t *testing.T) {
	imports := []string{"math/rand", "math/rand/v2", "crypto/rand", "os", "net", "runtime", "syscall", "maps"}
	clocks := []string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "Sleep"}
	own, _ := filepath.Glob("*.go")
	internal, _ := filepath.Glob("internal/*/*.go")
	looked := 0
	for _, f := range slices.Concat(own, internal) {
		if strings.HasSuffix(f, "_test.go") {
			continue
		}
		looked++
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, f, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range file.Imports {
			if path, _ := strconv.Unquote(i.Path.Value); slices.Contains(imports, path) {
				t.Errorf("%s imports %s", f, path)
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch x := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%v: a goroutine", set.Position(x.Pos()))
			case *ast.SelectorExpr:
				if pkg, ok := x.X.(*ast.Ident); ok && pkg.Name == "time" && slices.Contains(clocks, x.Sel.Name) {
					t.Errorf("%v: time.%s", set.Position(x.Pos()), x.Sel.Name)
				}
			}
			return true
		})
	}
	if looked < 20 {
		t.Errorf("looked at %d files only", looked)
	}
}
