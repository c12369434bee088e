package node_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The wall clock is used only to record or display dates, and where dragonboat depends on it. All
// other times are differences on monotonic clocks. Periodic timers take their phase from the date,
// which this test does not see, and which never makes an interval longer.
//
// See https://github.com/kubernetes/kubernetes/pull/114872.
func TestWallClock_IsUsedOnlyForDates(t *testing.T) {
	wall := []string{"Unix", "UnixNano", "UnixMilli", "UnixMicro", "UTC", "Local", "Date", "Round"} // of package time and its Time
	// Each entry is a top-level folder and a function, which may be in any package below it.
	want := []string{
		"node eventOf", "node Complete", "node jobInfo", "node Jobs", "node commit", "node date",
		"node Backup", "node takeBackup", "node Restoration", "node ResumeJobs", "node report", "fsm Job",
		"fsm view", "transport verificationDate", "node ConfirmBackup",
		"node intentFor",               // a recovery derives its first token from the date, like a restore
		"node Clock", "node readClock", // so does a bootstrap
		"node OnClock", "node addClockBase",
		"node recoveredShards", "node PlanRecovery", "node lastWrite", "node lostByCopy", // dates of recoveries and copies
		"node expelled", "node NotifyExpelled", // notices slow down a day after a recovery, across restarts
		"node newEntry", "node encodeSegment", "node decodeSegment", "node ShownFrom", // the history of moves shows dates
		"node Run", "node finishReport", "node store", // the daily verification follows the date of the last one
		"node AnswerClock", // loops compare the nodes' dates
		"node check",       // a log is read again if its modification time has changed
		"node post",        // discovery shows since when an instance is unhealthy
		"node Err",         // discovery.List.Err rounds a duration, not a date
		"node rebuild",     // so does the error of a rebuild
	}
	// These packages take no part in leases or sessions. A restore derives its first token from the
	// date, as docs/backup.md explains.
	exempt := []string{"nodetest", "scenario", "fence", "cron", "cronexpr", "entity", "admin", "cli", "metrics", "backup", "sweep", "loops", "compat"}
	var got []string
	for _, dir := range []string{"node", "fsm", "membership", "transport"} {
		err := filepath.WalkDir(filepath.Join("..", dir), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() && slices.Contains(exempt, d.Name()) {
				return filepath.SkipDir
			}
			if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return nil
			}
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for _, decl := range f.Decls {
				fn, ok := decl.(*ast.FuncDecl)
				if !ok {
					continue
				}
				ast.Inspect(fn, func(n ast.Node) bool {
					if call, ok := n.(*ast.CallExpr); ok {
						if sel, ok := call.Fun.(*ast.SelectorExpr); ok && slices.Contains(wall, sel.Sel.Name) && !isOwnershipLocal(sel) {
							got = append(got, dir+" "+fn.Name.Name)
						}
					}
					return true
				})
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if d := cmp.Diff(want, slices.Compact(got)); d != "" {
		t.Errorf("functions that read or show dates (-want +got):\n%s", d)
	}
}

// isOwnershipLocal reports whether sel is shard.Ownership.Local, which shares its name with
// time.Time.Local. Ownerships are held in variables and fields named o.
func isOwnershipLocal(sel *ast.SelectorExpr) bool {
	return strings.HasSuffix("."+types.ExprString(sel), ".o.Local")
}
