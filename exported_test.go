//go:build integration

package oarlock_test

import (
	"flag"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite "+exportedList)

const exportedList = ".ci/exported.txt"

// The packages that implement package node export only the names in a golden list. Every released
// name must be kept forever, so each new one has to be a decision.
func TestSurface_Implementation(t *testing.T) {
	var got []string
	for _, pkg := range publicPackages(t, "fsm", "membership", "transport") {
		got = append(got, exportedNames(pkg)...)
	}
	slices.Sort(got)
	if *update {
		if err := os.WriteFile(exportedList, []byte(strings.Join(got, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(exportedList)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Fields(string(want)), got); diff != "" {
		t.Errorf("the exported names differ from %s (-listed +exported):\n%s\n"+
			"Put new implementation under internal. If a name must be exported, run\n"+
			"'go test -tags integration . -run TestSurface -update', and give the reason in the commit.", exportedList, diff)
	}
}

// exportedNames lists a package's exported declarations, with their fields and methods.
func exportedNames(pkg *types.Package) (names []string) {
	for _, name := range pkg.Scope().Names() {
		obj := pkg.Scope().Lookup(name)
		if !obj.Exported() {
			continue
		}
		name = strings.TrimPrefix(pkg.Path(), module+"/") + "." + name
		names = append(names, name)
		if _, isType := obj.(*types.TypeName); isType {
			for _, member := range fieldsAndMethods(obj.Type()) {
				if member.Exported() {
					names = append(names, name+"."+member.Name())
				}
			}
		}
	}
	return names
}

func fieldsAndMethods(t types.Type) (members []types.Object) {
	if s, ok := t.Underlying().(*types.Struct); ok {
		for f := range s.Fields() {
			members = append(members, f)
		}
	}
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for m := range types.NewMethodSet(t).Methods() {
		members = append(members, m.Obj())
	}
	return members
}
