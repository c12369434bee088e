package logbridge

import (
	"runtime"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// maxAdapterFrames exceeds the longest chain of calls between a logging statement and source.
const maxAdapterFrames = 16

// source returns the program counter of the statement that logs the current line. It returns 0 if
// that statement ran in another goroutine.
func source() uintptr {
	var stack [maxAdapterFrames]uintptr
	for _, pc := range stack[:runtime.Callers(2, stack[:])] {
		if frame, _ := runtime.CallersFrames([]uintptr{pc}).Next(); !isAdapter(frame) {
			return pc
		}
	}
	return 0
}

// isAdapter reports whether a function only passes on the lines of its callers.
func isAdapter(frame runtime.Frame) bool {
	for _, prefix := range [...]string{
		"github.com/oarlock/oarlock/node/internal/logbridge.",
		"github.com/oarlock/oarlock/membership.(*logWriter).",
		"github.com/oarlock/oarlock/node/internal/storage.(*Guard).Infof",
		"github.com/oarlock/oarlock/node/internal/storage.(*Guard).Errorf",
		"github.com/lni/dragonboat/v4/logger.",
		"log.",
		"runtime.",
	} {
		if strings.HasPrefix(frame.Function, prefix) {
			return !strings.HasSuffix(frame.File, "_test.go")
		}
	}
	return false
}

// sourceFor returns the source of the current line if l will pass it to slog, and otherwise 0.
func sourceFor(l hclog.Logger, level hclog.Level) uintptr {
	switch l := l.(type) {
	case *filtered:
		return sourceFor(l.Logger, level)
	case *slogLogger:
		if l.enabled(level) {
			return source()
		}
	}
	return 0
}
