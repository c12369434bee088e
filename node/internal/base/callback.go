package base

import (
	"context"
	"fmt"
)

type callbackKey struct{}

// InCallback marks the context of a callback of Own, Lead, RunOnce, a schedule, a pool or a task. The
// cluster gives such work to no other node while it waits, so a long wait deserves a report. Only that
// report calls describe, for its subject.
func InCallback(ctx context.Context, describe func() string) context.Context {
	return context.WithValue(ctx, callbackKey{}, describe)
}

// CallbackOf returns the description of InCallback. It returns "" outside a callback, and for the work
// that the library does within a callback.
func CallbackOf(ctx context.Context) string {
	describe, ok := ctx.Value(callbackKey{}).(func() string)
	if !ok || IsBackground(ctx) {
		return ""
	}
	return describe()
}

// DescribeOwn names a call of Own for people, given the name in its options.
func DescribeOwn(name string) string {
	if name == "" {
		return "Own"
	}
	return fmt.Sprintf("Own %q", name)
}
