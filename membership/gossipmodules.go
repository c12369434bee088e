package membership

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"
)

// dependencies is read before a test can change the working directory.
var dependencies = readDependencies()

// Dependencies returns the modules of this program, as debug.ReadBuildInfo does. It also works in the test
// binary of a library package, for which Go 1.26 records none. The caller must not change the result.
func Dependencies() []*debug.Module { return dependencies }

func readDependencies() []*debug.Module {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return nil
	} else if len(build.Deps) > 0 || !strings.HasSuffix(build.Path, ".test") {
		return build.Deps
	}
	create := runtime.FuncForPC(reflect.ValueOf(memberlist.Create).Pointer())
	source, _ := create.FileLine(create.Entry())
	return inferDependencies(nearestGoMod(), source)
}

// nearestGoMod returns the text of the go.mod above the working directory, in which go test runs a test.
func nearestGoMod() string {
	dir, _ := os.Getwd() // After an error, only "go.mod" itself is tried.
	for {
		text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil || dir == filepath.Dir(dir) {
			return string(text)
		}
		dir = filepath.Dir(dir)
	}
}

// inferDependencies returns the modules in a go.mod. The name of a source file of memberlist corrects that
// module, because a workspace can select another version, and a test binary can run anywhere.
func inferDependencies(goMod, source string) []*debug.Module {
	deps := parseGoMod(goMod)
	i := slices.IndexFunc(deps, func(m *debug.Module) bool { return m.Path == memberlistModule })
	dir, version, _ := strings.Cut(path.Base(path.Dir(source)), "@")
	dir = path.Join(path.Dir(path.Dir(source)), dir)
	switch original := strings.HasSuffix(dir, memberlistModule); {
	case original && version == "": // A vendor directory shows no version.
		return deps
	case dir == memberlistModule && i >= 0 && deps[i].Replace != nil: // -trimpath hides a replacement.
		return deps
	case original:
		dir = memberlistModule
	}
	if i >= 0 {
		deps = slices.Delete(deps, i, i+1)
	}
	return append(deps, &debug.Module{Path: memberlistModule, Version: version, Replace: &debug.Module{Path: dir, Version: version}})
}

// parseGoMod returns the requirements of a valid go.mod, with their replacements.
func parseGoMod(text string) (deps []*debug.Module) {
	var block []string
	replacements := map[string]*debug.Module{} // by "path" or "path version"
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "//")
		words := slices.Concat(block, strings.Fields(strings.ReplaceAll(line, `"`, "")))
		switch arrow := slices.Index(words, "=>"); {
		case slices.Contains(words, ")"):
			block = nil
		case slices.Contains(words, "("):
			block = words[:1]
		case len(words) == 3 && words[0] == "require":
			deps = append(deps, &debug.Module{Path: words[1], Version: words[2]})
		case arrow > 0 && arrow+1 < len(words):
			replacements[strings.Join(words[1:arrow], " ")] = &debug.Module{Path: words[arrow+1], Version: strings.Join(words[arrow+2:], "")}
		}
	}
	for _, m := range deps {
		m.Replace = cmp.Or(replacements[m.Path+" "+m.Version], replacements[m.Path])
	}
	return deps
}
