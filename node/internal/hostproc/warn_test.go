package hostproc

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

// The versions that count as tested are those in go.mod.
func TestTested_MatchesGoMod(t *testing.T) {
	mod, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	for path, version := range tested {
		if !strings.Contains(string(mod), "\t"+path+" "+version+"\n") {
			t.Errorf("go.mod does not require %s %s: update the table in warn.go", path, version)
		}
	}
}

func TestWarnUntested(t *testing.T) {
	const path = "github.com/hashicorp/memberlist"
	good := tested[path]
	for _, c := range []struct {
		name   string
		module debug.Module
		want   string // the version in the warning, or empty for no warning
	}{
		{"Tested", debug.Module{Path: path, Version: good}, ""},
		{"Unrelated", debug.Module{Path: "example.com/other", Version: "v9.0.0"}, ""},
		{"Newer", debug.Module{Path: path, Version: "v0.99.0"}, "v0.99.0"},
		{"Pinned", debug.Module{Path: path, Version: "v0.99.0", Replace: &debug.Module{Path: path, Version: good}}, ""},
		{"Downgraded", debug.Module{Path: path, Version: good, Replace: &debug.Module{Path: path, Version: "v0.5.0"}}, "v0.5.0"},
		{"Fork", debug.Module{Path: path, Version: good, Replace: &debug.Module{Path: "example.com/fork", Version: good}}, "example.com/fork"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := ""
			warnUntested([]*debug.Module{&c.module}, func(_ string, args ...any) { got = fmt.Sprintln(args...) })
			if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("got warning %q, want one with %q", got, c.want)
			}
		})
	}
}
