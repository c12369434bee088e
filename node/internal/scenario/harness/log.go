package harness

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
)

// A Log collects what nodes log. It is safe for concurrent use.
type Log struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

// Write appends to the log.
func (l *Log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

// Logger returns a logger that writes to l.
func (l *Log) Logger(level hclog.Level) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: level, Output: l})
}

// String returns all that was logged.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// Count returns how often part was logged.
func (l *Log) Count(part string) int { return strings.Count(l.String(), part) }

// Want checks that part was logged.
func (l *Log) Want(t *testing.T, part string) {
	t.Helper()
	if l.Count(part) == 0 {
		t.Errorf("nothing with %q was logged", part)
	}
}

// Warnings returns the warnings of a node's Health, one on each line.
func Warnings(t *testing.T, n *node.Node) string {
	t.Helper()
	h, err := n.Health(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(h.Warnings, "\n")
}
