//go:build integration

package app_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/crash"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// taskReport is what release 0.12.0 leaves behind. Its key is plain, so it needs no secret.
const taskReport = "panic: bug\n\n" + `goroutine 7 [running labels:{"oarlock.key": "acme", "oarlock.kind": "task", "oarlock.name": "tenants"}]:` + "\n"

// startAfter starts a service in a directory with the given files, and returns its warnings about crashes and its log.
func startAfter(t *testing.T, dir string, files map[string]string) (warnings []string, log string) {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var l logBuffer
	args := []string{"--dir", dir, "--bind=127.0.0.1:0", "--http=127.0.0.1:0", "--listen=127.0.0.1:0", "--bootstrap=1", "--shards=1"}
	err := l.run(ctx, args, func(_ context.Context, a *app.App) error {
		defer stop()
		for _, f := range bridge.Of(a.Node).Runtime.Findings.List() {
			if f.Code == finding.WorkCrashed {
				warnings = append(warnings, f.Text)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, &l)
	}
	return warnings, l.String()
}

// Each report counts once, for the executable that has written it, and its key is hidden like any other.
func TestRun_CountsCrashes(t *testing.T) {
	t.Parallel()
	const once = `the task of set "tenants" for key "acme" has crashed the process`
	const twice = once + " 2 times, so this node pauses that work for 5m0s"
	earlier, _ := json.Marshal(crash.History{Executable: "old", Records: []crash.Record{
		{Label: crash.NewLabel("task", "tenants", "acme"), Count: 3, Last: time.Now()},
	}})
	dir := t.TempDir()
	for _, step := range []struct {
		name  string
		files map[string]string
		want  string
	}{
		{"a new directory", nil, ""},
		{"a crash without a label", map[string]string{"crash.txt": "panic: bug\n\ngoroutine 7 [running]:\n"}, ""},
		{"a crash", map[string]string{"crash.txt": taskReport}, once},
		{"a restart", nil, once},
		{"a second crash", map[string]string{"crash.txt": taskReport}, twice},
		{"a crash of another executable", map[string]string{"crash.txt": taskReport, "crashes.json": string(earlier)}, once},
		{"a restart of the new executable", nil, ""},
	} {
		warnings, log := startAfter(t, dir, step.files)
		got := strings.Join(warnings, "\n")
		if logged := strings.Contains(log, "acme"); got != step.want || logged != (step.files["crash.txt"] == taskReport) {
			t.Errorf("after %s: got the warnings %q, want %q; the log is:\n%s", step.name, got, step.want, log)
		}
		if redacted := base.Redact(got); strings.Contains(redacted, "acme") {
			t.Errorf("after %s: got %q for a reader without permission", step.name, redacted)
		}
	}
}

// Health names a key for as long as the node may pause it.
func TestCrash_WarningOutlastsThePause(t *testing.T) {
	dir := t.TempDir()
	report := filepath.Join(dir, "crash.txt")
	start := func() *base.Runtime {
		rt := &base.Runtime{Config: base.Config{Dir: dir}, Log: hclog.NewNullLogger()}
		app.GuardAgainstCrashes(rt)
		return rt
	}
	synctest.Test(t, func(t *testing.T) {
		rt := start()
		for range 2 {
			if err := errors.Join(os.WriteFile(report, []byte(taskReport), 0o600), os.Chtimes(report, time.Now(), time.Now())); err != nil {
				t.Fatal(err)
			}
			rt = start()
		}
		time.Sleep(24*time.Hour + time.Minute)
		w := base.Work{Kind: base.WorkTask, Name: "tenants", Key: "acme"}
		err := rt.Call(t.Context(), w, func(context.Context) error { return nil })
		if got := rt.Findings.List(); !errors.Is(err, crash.ErrPaused) || len(got) != 1 {
			t.Errorf("after a day: got %v and the warnings %q, want a pause and its warning", err, got)
		}
		time.Sleep(time.Hour)
		if got := rt.Findings.List(); len(got) > 0 {
			t.Errorf("after the pause: got the warnings %q", got)
		}
	})
}

// Only the next process of the same directory can read the key of a crash. Profiles and reports never show it.
func TestCrash_EncryptsKeys(t *testing.T) {
	const blamed = `the task of set "tenants" for key "acme" has crashed the process`
	start := func(dir string) *base.Runtime {
		rt := &base.Runtime{Config: base.Config{Dir: dir}, Log: hclog.NewNullLogger()}
		app.GuardAgainstCrashes(rt)
		return rt
	}
	for name, c := range map[string]struct {
		godebug          string
		withoutDir       bool
		blocked, deleted string // files that are unusable before the crash, and that are lost after it
		wantLabel        bool
		wantWarning      string
	}{
		"Defaults":       {wantLabel: true, wantWarning: blamed},
		"LabelsTurnedOn": {godebug: "tracebacklabels=1", wantLabel: true, wantWarning: blamed},
		"HistoryDeleted": {deleted: "crashes.json", wantLabel: true, wantWarning: blamed},
		"SecretDeleted":  {deleted: "crash.secret", wantLabel: true},
		"SecretUnusable": {blocked: "crash.secret"},
		"NoLabels":       {godebug: "tracebacklabels=0"},
		"NoDirectory":    {withoutDir: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("GODEBUG", c.godebug)
			dir := t.TempDir()
			if err := os.MkdirAll(filepath.Join(dir, c.blocked), 0o700); err != nil {
				t.Fatal(err)
			}
			guarded := dir
			if c.withoutDir {
				guarded = ""
			}
			var profile bytes.Buffer
			w := base.Work{Kind: base.WorkTask, Name: "tenants", Key: "acme"}
			err := start(guarded).Call(t.Context(), w, func(context.Context) error {
				report := debug.Stack()
				profile.Write(report)
				return errors.Join(pprof.Lookup("goroutine").WriteTo(&profile, 1), os.WriteFile(filepath.Join(dir, "crash.txt"), report, 0o600))
			})
			if err == nil && c.deleted != "" {
				err = os.Remove(filepath.Join(dir, c.deleted))
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := profile.String(); strings.Contains(got, w.Key) || strings.Contains(got, "oarlock.encrypted_key") != c.wantLabel {
				t.Errorf("want no key, and an encrypted key: %v; got the report and the profile:\n%s", c.wantLabel, got)
			}
			var got string
			for _, f := range start(dir).Findings.List() {
				got += f.Text
			}
			if got != c.wantWarning {
				t.Errorf("got the warnings %q, want %q", got, c.wantWarning)
			}
		})
	}
}

// Trouble with the files is logged, and the service starts.
func TestRun_UnusableCrashFiles(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"crashes.json", "crashes.json/directory", "crash.secret/directory", "last-crash.txt/directory"} {
		_, log := startAfter(t, t.TempDir(), map[string]string{name: "garbage", "crash.txt": taskReport})
		if !strings.Contains(log, "cannot keep track of crashes") {
			t.Errorf("with the file %s: got no warning in:\n%s", name, log)
		}
	}
}
