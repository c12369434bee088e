//go:build integration

package compat_test

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/sweep"
)

const (
	crashHistory = "node-0/crashes.json"
	pauseWarning = "has crashed the process 2 times, so this node pauses that work"
)

// With OARLOCK_GOLDEN, a process of the newest release is killed while it pauses a key that has crashed it twice.
func TestWriteGoldenCrashedNode(t *testing.T) {
	skipUnlessWritingGolden(t)
	binary, c := rig.BuildRelease(t, "app"), rig.Stopped(t, 1)
	start := func() {
		c.Start(0, binary, rig.Config{"Shards": 1})
		c.AwaitReady()
		c.Do(0, protocol.Request{Op: "loop", Key: loopName, Value: protocol.DeadlyKey}) // The crash may precede the reply.
	}
	for range 2 {
		start()
		c.Await("the process has crashed", func() bool { return c.Do(0, protocol.Request{Op: "status"}).Kind != "" })
		c.Kill(0)
	}
	start()
	await(t, c, 0, "admin", "GET status", func(s admin.Status) bool {
		return slices.ContainsFunc(s.Warnings, func(warning string) bool { return strings.Contains(warning, pauseWarning) })
	})
	c.Must(0, protocol.Request{Op: "job", Key: doneJob, Value: "result"})
	put := protocol.Request{Op: "put", Key: changedKey, Value: "after the crashes"}
	acked := acknowledged{Records: map[string]write{put.Key: {put.Value, c.Must(0, put).Number}}}
	writeGolden(t, "crashed.zip", killAndArchive(t, c, acked))
}

// The directory of a node that pauses a key opens with its records. A pause belongs to one executable, so an upgrade
// ends the pause. The same history of crashes still pauses the key if it is recent and names this executable.
func TestGolden_PausedKey(t *testing.T) {
	for _, file := range goldenFiles(t, "crashed.zip") {
		t.Run(path.Base(path.Dir(file)), func(t *testing.T) {
			z, acked := readArchive(t, file)
			upgraded := t.TempDir()
			must(t, os.CopyFS(upgraded, z))
			n := openApp(t, upgraded)
			checkRecords(t, n, acked)
			if !callsDeadlyKey(t, n) {
				t.Error("after an upgrade: got no call for the key, want the end of its pause")
			}

			_, executable, _ := readCrashes(t, os.DirFS(upgraded))
			history, oldExecutable, lastCrash := readCrashes(t, z)
			history = strings.NewReplacer(oldExecutable, executable, lastCrash, time.Now().Format(time.RFC3339)).Replace(history)
			restarted := t.TempDir()
			must(t, os.CopyFS(restarted, z))
			must(t, os.WriteFile(filepath.Join(restarted, crashHistory), []byte(history), 0o600))
			n = openApp(t, restarted)
			if callsDeadlyKey(t, n) {
				t.Error("after a restart: got a call for the key, want its pause")
			}
			wantWarning(t, n, pauseWarning)
		})
	}
}

// openApp opens node-0 of an extracted archive through package app, and waits until the node is ready.
func openApp(t *testing.T, archive string) *node.Node {
	config := node.Config{Name: "node-0", Dir: filepath.Join(archive, "node-0"), Bind: "127.0.0.1:0", Logger: hclog.NewNullLogger()}
	service, err := app.Open(t.Context(), config, nil, nil)
	must(t, err)
	t.Cleanup(func() { service.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, service.Node.Ready(ctx))
	return service.Node
}

// readCrashes returns the text of a history of crashes, its executable, and the time of its last crash, if any.
func readCrashes(t *testing.T, archive fs.FS) (text, executable, lastCrash string) {
	var history struct {
		Executable string
		Records    []struct{ Last string }
	}
	b, err := fs.ReadFile(archive, crashHistory)
	must(t, errors.Join(err, json.Unmarshal(b, &history)))
	for _, r := range history.Records {
		lastCrash = r.Last
	}
	return string(b), history.Executable, lastCrash
}

// callsDeadlyKey runs the loop until another key has had three rounds, and reports whether the deadly key got a call.
func callsDeadlyKey(t *testing.T, n *node.Node) bool {
	const good, rounds = "good", 3
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var mu sync.Mutex // guards calls
	calls := map[string]int{}
	l := sweep.Loop{Name: loopName, Every: time.Second}
	l.Keys = func(context.Context) ([]string, error) { return []string{protocol.DeadlyKey, good}, nil }
	l.Do = func(_ context.Context, _ sweep.Part, key string) error {
		mu.Lock()
		defer mu.Unlock()
		calls[key]++
		if calls[good] == rounds {
			stop()
		}
		return nil
	}
	if err := l.Run(ctx, n); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want %d rounds of the good key", err, rounds)
	}
	mu.Lock()
	defer mu.Unlock()
	return calls[protocol.DeadlyKey] > 0
}
