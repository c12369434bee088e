package sweep

import (
	"context"
	"log/slog"

	"github.com/hashicorp/go-hclog"
)

// A logHandler passes the lines of package cron on to the node's log, which has the loop's other lines.
type logHandler struct{ log hclog.Logger }

func (logHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h logHandler) Handle(_ context.Context, r slog.Record) error {
	var args []any
	for a := range r.Attrs {
		args = appendAttr(args, a)
	}
	switch {
	case r.Level >= slog.LevelWarn:
		h.log.Warn(r.Message, args...)
	case r.Level >= slog.LevelInfo:
		h.log.Info(r.Message, args...)
	default:
		h.log.Debug(r.Message, args...)
	}
	return nil
}

func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	var args []any
	for _, a := range attrs {
		args = appendAttr(args, a)
	}
	return logHandler{h.log.With(args...)}
}

func (h logHandler) WithGroup(name string) slog.Handler { return logHandler{h.log.Named(name)} }

func appendAttr(args []any, a slog.Attr) []any {
	return append(args, a.Key, cut(a.Value, maxLoggedError))
}
