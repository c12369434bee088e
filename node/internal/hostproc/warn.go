package hostproc

import (
	"runtime/debug"

	"github.com/oarlock/oarlock/node/internal/hostproc/early"
)

// tested lists the modules whose undocumented behaviour the node relies on, with the version that
// the tests run against. A program's other dependencies can raise these versions unnoticed.
var tested = map[string]string{
	"github.com/lni/dragonboat/v4":     "v4.0.0-20250723143628-076c7f6497dc",
	"github.com/hashicorp/memberlist":  "v0.7.0",
	"github.com/cockroachdb/pebble/v2": "v2.1.7",
}

// Warn calls warn with a message and key/value pairs for each problem of the process or its modules.
func Warn(deps []*debug.Module, warn func(msg string, args ...any)) {
	if early.WorkDirErr != nil {
		warn("the working directory was not accessible at startup: use absolute paths",
			"err", early.WorkDirErr)
	}
	warnUntested(deps, warn)
}

// warnUntested reports each module that was built from anything but its tested version.
func warnUntested(deps []*debug.Module, warn func(msg string, args ...any)) {
	for _, m := range deps {
		want, ok := tested[m.Path]
		if !ok {
			continue
		}
		got := m.Version
		if r := m.Replace; r != nil && r.Path == m.Path {
			got = r.Version
		} else if r != nil {
			got = r.Path + " " + r.Version
		}
		if got != want {
			warn("the program was built with an untested version of a dependency: pin the tested one in go.mod",
				"module", m.Path, "version", got, "tested", want)
		}
	}
}
