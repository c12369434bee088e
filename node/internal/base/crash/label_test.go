package crash

import (
	"context"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
)

// A report blames only a goroutine that has caused the crash. These keys are plain, as release 0.12.0 writes them.
func TestBlame(t *testing.T) {
	const (
		labels = ` labels:{"oarlock.key": "a, b", "oarlock.kind": "task", "oarlock.name": "set", "team": "x"}]:` + "\nmain.f()\n"
		other  = "\ngoroutine 9 [running" + labels
	)
	blamed := NewLabel("task", "set", "a, b")
	for name, c := range map[string]struct {
		report string
		want   Label
	}{
		"Panic":           {"panic: bug\n\ngoroutine 7 [running" + labels, blamed},
		"StackOverflow":   {"\nruntime stack:\nruntime.throw()\n\ngoroutine 7 gp=0xc0 m=3 mp=0xc1 [running" + labels, blamed},
		"FaultInC":        {"SIGSEGV: segmentation violation\nPC=0x4 m=0 sigcode=1 addr=0x0\n\ngoroutine 7 gp=0xc0 [syscall" + labels, blamed},
		"UnquotedLabels":  {`goroutine 7 [running] {oarlock.key: "a, b", oarlock.kind: task, oarlock.name: set}:` + "\n", blamed},
		"Unlabeled":       {"panic: bug\n\ngoroutine 7 [running]:\n" + other, Label{}},
		"OnlyUsersLabels": {`goroutine 7 [running labels:{"team": "x"}]:` + "\n" + other, Label{}},
		"ImitatedInValue": {"panic: bug\n\tgoroutine 7 [running" + labels + "\ngoroutine 8 [running]:\n", Label{}},
		"ImitatedInLabel": {`goroutine 7 [running labels:{"a": "\"oarlock.kind\": \"task\", oarlock.kind: task"}]:` + "\n", Label{}},
		"WithoutAKey":     {`goroutine 7 [running labels:{"oarlock.kind": "task", "oarlock.name": "set"}]:` + "\n", Label{}},
		"Quit":            {"SIGQUIT: quit\nPC=0x4 m=0 sigcode=128\n" + other, Label{}},
		"Watchdog":        {"SIGABRT: abort\nPC=0x4 m=0 sigcode=0\n" + other, Label{}},
		"Scheduler":       {"\nruntime stack:\n\ngoroutine 1 [select" + labels + other, Label{}},
		"Truncated":       {`goroutine 7 [running labels:{"oarlock.key": "a", "oarlock.kind": "task"`, Label{}},
		"Empty":           {"", Label{}},
	} {
		if got := Blame(strings.NewReader(c.report), nil); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// Any name and any keys survive Go's traceback.
func FuzzLabel(f *testing.F) {
	for _, text := range []string{"", "plain", `"quoted"`, `"a""b"`, "\xff\x00", "line\nbreak", `x", "oarlock.kind": "y`, "grüße \ufffd 😀\x7f", "}]:"} {
		f.Add(text, text, "second")
	}
	f.Setenv("GODEBUG", "tracebacklabels=1")
	e, secret := newEncrypter(f)
	f.Fuzz(func(t *testing.T, name, first, second string) {
		for _, keys := range [][]string{{first}, {first, second}} {
			pprof.Do(pprof.WithLabels(t.Context(), pprof.Labels(plainKeyLabel, "the program's own")), NewLabel("task", name, keys...).Set("", e), func(context.Context) {
				kind, gotName, gotKeys := Blame(strings.NewReader(string(debug.Stack())), secret).Work()
				if kind != "task" || gotName != name || !slices.Equal(gotKeys, keys) {
					t.Errorf("got %q, %q and %q, want %q and %q", kind, gotName, gotKeys, name, keys)
				}
			})
		}
		Blame(strings.NewReader(first+"\n"), secret).Work()
		decrypt(secret, first)
	})
}
