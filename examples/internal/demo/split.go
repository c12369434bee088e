//go:build unix

package demo

import (
	"context"
	"log/slog"
	"strings"
)

// Package app logs these messages when the node is open, and when the set-up has ended.
const (
	listeningMessage = "serving"
	readyMessage     = "serving requests"
)

// A splitHandler separates the lines that the demo shows from the rest of the library's log.
type splitHandler struct{ shown, rest slog.Handler }

func (h splitHandler) Enabled(ctx context.Context, l slog.Level) bool { return h.shown.Enabled(ctx, l) }

func (h splitHandler) Handle(ctx context.Context, r slog.Record) error {
	source := r.Source()
	fromService := source != nil && strings.HasPrefix(source.Function, "main.")
	if fromService || r.Message == listeningMessage || r.Message == readyMessage {
		return h.shown.Handle(ctx, r)
	}
	return h.rest.Handle(ctx, r)
}

func (h splitHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return splitHandler{h.shown.WithAttrs(attrs), h.rest.WithAttrs(attrs)}
}

func (h splitHandler) WithGroup(name string) slog.Handler {
	return splitHandler{h.shown.WithGroup(name), h.rest.WithGroup(name)}
}
