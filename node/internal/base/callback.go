package base

import (
	"context"
	"fmt"
)

type callbackKey struct{}

// InCallback marks the context of a callback of Own, a pool or a task. The cluster gives such work to no
// other node while it waits, so a long wait deserves a report. The description is the subject of that report.
func InCallback(ctx context.Context, description string) context.Context {
	return context.WithValue(ctx, callbackKey{}, description)
}

// CallbackOf returns the description of InCallback. It returns "" outside a callback, and for the work
// that the library does within a callback.
func CallbackOf(ctx context.Context) string {
	if IsBackground(ctx) {
		return ""
	}
	description, _ := ctx.Value(callbackKey{}).(string)
	return description
}

// DescribeOwn names a call of Own for people, given the name in its options.
func DescribeOwn(name string) string {
	if name == "" {
		return "Own"
	}
	return fmt.Sprintf("Own %q", name)
}
