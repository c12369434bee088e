package raft

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The ownership rules rely on dragonboat behaviour that is not part of its API, so a newer version
// may change it silently. These tests inspect the source that is compiled in. If one fails, read
// that source again and update the model to match.

// source parses a file of the dragonboat that go.mod names.
func source(t *testing.T, name string) *ast.File {
	t.Helper()
	return sourceOf(t, "github.com/lni/dragonboat/v4", name)
}

// sourceOf parses a file of the version of a module that go.mod names.
func sourceOf(t *testing.T, module, name string) *ast.File {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	if err != nil {
		t.Fatalf("find the source of %s: %v", module, err)
	}
	f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(strings.TrimSpace(string(out)), filepath.FromSlash(name)), nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// function returns the function or method with that name.
func function(t *testing.T, f *ast.File, name string) *ast.FuncDecl {
	t.Helper()
	for _, d := range f.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Name.Name == name {
			return fn
		}
	}
	t.Fatalf("dragonboat has no function %s any more", name)
	return nil
}

// names lists what a function calls and selects, in the order of the source.
func names(fn *ast.FuncDecl) []string {
	var list []string
	ast.Inspect(fn.Body, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok {
			list = append(list, s.Sel.Name)
		}
		return true
	})
	return list
}

// Within one step of a replica, a change of (leader, term) is published before any message is sent,
// except a leader's own appends. A node that forwards a proposal or a read in a new term therefore
// no longer reports itself as leader. The model's mutant ForwardedBeforePublished shows what
// depends on this.
func TestDragonboat_PublishesBeforeItForwards(t *testing.T) {
	steps := names(function(t, source(t, "engine.go"), "processSteps"))
	published, sent := slices.Index(steps, "processLeaderUpdate"), slices.Index(steps, "processRaftUpdate")
	if published < 0 || sent < 0 || published > sent {
		t.Errorf("a step publishes at place %d and sends at place %d of %v, want to publish first", published, sent, steps)
	}
	node := source(t, "node.go")
	if got := names(function(t, node, "processRaftUpdate")); !slices.Contains(got, "sendMessages") {
		t.Errorf("processRaftUpdate does %v, want messages sent there", got)
	}
	want := []string{"Type", "Replicate", "Type", "Ping"}
	if got := names(function(t, node, "isFreeOrderMessage")); !slices.Equal(got, want) {
		t.Errorf("messages that are sent before the rest: got %v, want %v", got, want)
	}
	if got := names(function(t, node, "processLeaderUpdate")); !slices.Contains(got, "Store") {
		t.Errorf("processLeaderUpdate does %v, want what GetLeaderID reads stored there", got)
	}
}

// Any replica that responded counts toward confirming a read, even if it is no longer a voter. With
// five or more voters, a removed voter can complete a false quorum, so View carries the
// config-change ID of such groups. That can be removed once dragonboat checks who responds.
func TestDragonboat_CountsRemovedVoters(t *testing.T) {
	confirm := names(function(t, source(t, "internal/raft/readindex.go"), "confirm"))
	handle := names(function(t, source(t, "internal/raft/raft.go"), "handleReadIndexLeaderConfirmation"))
	for _, asks := range []string{"remotes", "votingMembers", "witnesses"} {
		if slices.Contains(confirm, asks) || slices.Contains(handle, asks) {
			t.Errorf("dragonboat looks at %s when it counts a read's confirmations: read it again", asks)
		}
	}
}

// The log blocks the workers of a failed node until the transport is closed. This is safe as long
// as dragonboat stops the replicas first and waits for the workers last. In addition, a step must
// send its acknowledgements only after it has saved the data.
func TestDragonboat_ClosesTransportBeforeWorkers(t *testing.T) {
	steps := names(function(t, source(t, "nodehost.go"), "Close"))
	stopped, engine := slices.Index(steps, "stopNode"), slices.Index(steps, "engine")
	transport := slices.Index(steps, "transport")
	if stopped < 0 || transport < stopped || engine < transport {
		t.Errorf("Close stops replicas at place %d, the transport at %d and workers at %d of %v, want that order", stopped, transport, engine, steps)
	}
	steps = names(function(t, source(t, "engine.go"), "processSteps"))
	if saved, sent := slices.Index(steps, "SaveRaftState"), slices.Index(steps, "processRaftUpdate"); saved < 0 || saved > sent {
		t.Errorf("a step saves at place %d and sends at place %d of %v, want to save first", saved, sent, steps)
	}
}

// After a failed snapshot, dragonboat holds back messages to that target for a period measured on
// the wall clock. Setting the clock back would block them for that much longer, so
// registry.Registry gives such a replica a new target. That can be removed once the circuit breaker
// uses a monotonic clock.
func TestDragonboat_BreakerGoesByDates(t *testing.T) {
	f := source(t, "internal/transport/transport.go")
	if got := names(function(t, f, "send")); !slices.Contains(got, "GetCircuitBreaker") {
		t.Errorf("send does %v, want it to ask the target's breaker", got)
	}
	breaker := sourceOf(t, "github.com/lni/goutils", "netutil/rubyist/circuitbreaker/circuitbreaker.go")
	if got := strings.Join(names(function(t, breaker, "state")), " "); !strings.Contains(got, "Sub Now Clock Unix") {
		t.Errorf("the breaker's state does %s, want the time since a stored date", got)
	}
}

// The host makes dragonboat send the state by failing a read of the log. That works as long as
// dragonboat takes every error of that read for a compaction.
func TestDragonboat_SendsStateAfterAnyError(t *testing.T) {
	got := names(function(t, source(t, "internal/raft/raft.go"), "sendReplicateMessage"))
	if !slices.Contains(got, "makeInstallSnapshotMessage") || slices.Contains(got, "Is") || slices.Contains(got, "ErrCompacted") {
		t.Errorf("sendReplicateMessage does %v, want it to send a snapshot without examining the error", got)
	}
}
