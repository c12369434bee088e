package membership

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"
)

// go.mod selects the tested version, and its functions have the signatures that are declared here.
func TestMemberlist_Signatures(t *testing.T) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Version}} {{.Dir}}", memberlistModule).Output()
	version, dir, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
	if err != nil || version != testedMemberlist {
		t.Fatalf("got version %q, %v, want %s", version, err, testedMemberlist)
	}
	source, err := os.ReadFile(filepath.Join(dir, "state.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"\nfunc (m *Memberlist) probe() {", "\nfunc (m *Memberlist) gossip() {"} {
		if !strings.Contains(string(source), want) {
			t.Errorf("memberlist lacks %q", want)
		}
	}
}

func TestHasUntestedMemberlist(t *testing.T) {
	tested := &debug.Module{Path: memberlistModule, Version: testedMemberlist}
	fork := &debug.Module{Path: "example.com/fork", Version: testedMemberlist}
	for m, want := range map[*debug.Module]bool{
		tested: false,
		fork:   false,
		{Path: memberlistModule, Version: "v0.99.0"}:                       true,
		{Path: memberlistModule, Version: "v0.99.0", Replace: tested}:      false,
		{Path: memberlistModule, Version: testedMemberlist, Replace: fork}: true,
	} {
		if got := hasUntestedMemberlist([]*debug.Module{m}); got != want {
			t.Errorf("%+v: got %v, want %v", m, got, want)
		}
	}
}

// A test binary knows its modules, although Go may not have recorded them.
func TestDependencies(t *testing.T) {
	for _, path := range []string{memberlistModule, "github.com/hashicorp/go-hclog"} {
		if !slices.ContainsFunc(Dependencies(), func(m *debug.Module) bool { return m.Path == path }) {
			t.Errorf("the dependencies lack %s", path)
		}
	}
	if hasUntestedMemberlist(Dependencies()) {
		t.Error("the tested memberlist counts as untested")
	}
}

func TestInferDependencies(t *testing.T) {
	expand := strings.NewReplacer("MODULE", memberlistModule, "TESTED", testedMemberlist).Replace
	for _, tc := range []struct {
		goMod, dir   string
		wantUntested bool
	}{
		{"", "/mod/MODULE@TESTED", false},
		{"", "MODULE@v0.99.0", true},
		{"", "/mod/example.com/memberlist@TESTED", true},
		{"require MODULE TESTED", "/mod/MODULE@v0.99.0", true},
		{"require MODULE TESTED", "/src/fork", true},
		{"require MODULE TESTED", "/src/vendor/MODULE", false},
		{"require (\nMODULE v0.99.0 // indirect\n)", "/src/vendor/MODULE", true},
		{"replace (\nMODULE => ../fork\n)\nrequire MODULE TESTED", "MODULE@TESTED", true},
		{"require MODULE TESTED\nreplace MODULE v0.1.0 => ../fork", "MODULE@TESTED", false},
		{"require MODULE v0.99.0\nreplace MODULE => MODULE TESTED", "MODULE@v0.99.0", false},
	} {
		if got := hasUntestedMemberlist(inferDependencies(expand(tc.goMod), expand(tc.dir)+"/memberlist.go")); got != tc.wantUntested {
			t.Errorf("%q in %s: got %v, want %v", tc.goMod, tc.dir, got, tc.wantUntested)
		}
	}
}

// On memberlist's own timers, members still spread changes and notice a crash.
func TestGossip_OwnTimers(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		w.open = func(c Config) (*Membership, error) { return open(c, false) }
		nodes := w.startAll(3)
		if err := nodes[0].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.until(gossipInterval, "the leave arrives", func() bool { return stateOf(nodes[2], testID(1)) == Left })
		nodes[1].kill()
		w.until(15*time.Second, "the crash is noticed", func() bool { return stateOf(nodes[2], testID(2)) == Failed })
	})
}
