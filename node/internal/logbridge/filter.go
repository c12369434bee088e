package logbridge

import "github.com/hashicorp/go-hclog"

// A filter decides whether and when a line is written.
type filter interface{ write(line) }

// filtered is a logger whose lines, and those of loggers derived from it, pass through a filter.
type filtered struct {
	hclog.Logger
	filter filter
}

func (f *filtered) Log(level hclog.Level, msg string, args ...any) {
	f.filter.write(line{f.Logger, level, msg, args, sourceFor(f.Logger, level)})
}

func (f *filtered) Trace(msg string, args ...any) { f.Log(hclog.Trace, msg, args...) }
func (f *filtered) Debug(msg string, args ...any) { f.Log(hclog.Debug, msg, args...) }
func (f *filtered) Info(msg string, args ...any)  { f.Log(hclog.Info, msg, args...) }
func (f *filtered) Warn(msg string, args ...any)  { f.Log(hclog.Warn, msg, args...) }
func (f *filtered) Error(msg string, args ...any) { f.Log(hclog.Error, msg, args...) }

func (f *filtered) With(args ...any) hclog.Logger {
	return &filtered{f.Logger.With(args...), f.filter}
}

func (f *filtered) Named(name string) hclog.Logger {
	return &filtered{f.Logger.Named(name), f.filter}
}

func (f *filtered) ResetNamed(name string) hclog.Logger {
	return &filtered{f.Logger.ResetNamed(name), f.filter}
}

// A line is a call of Logger.Log.
type line struct {
	to    hclog.Logger
	level hclog.Level
	msg   string
	args  []any
	pc    uintptr // the line's source, or 0
}

// emit writes the line. The loggers of this package get its source too, which is no longer on the
// stack if the line was queued.
func (l line) emit() {
	switch to := l.to.(type) {
	case *filtered:
		l.to = to.Logger
		to.filter.write(l)
	case *slogLogger:
		to.write(l)
	default:
		l.emitByLevel()
	}
}

// emitByLevel calls the method of the level instead of Log, because a program's logger may embed an
// hclog.Logger and override only those methods.
func (l line) emitByLevel() {
	switch l.level {
	case hclog.Trace:
		l.to.Trace(l.msg, l.args...)
	case hclog.Debug:
		l.to.Debug(l.msg, l.args...)
	case hclog.Info:
		l.to.Info(l.msg, l.args...)
	case hclog.Warn:
		l.to.Warn(l.msg, l.args...)
	case hclog.Error:
		l.to.Error(l.msg, l.args...)
	default:
		l.to.Log(l.level, l.msg, l.args...)
	}
}
