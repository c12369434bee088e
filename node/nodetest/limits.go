package nodetest

import (
	"context"
	"time"
)

// Time limits of the cluster's own calls, in virtual time, unless the disk is stalled or slow.
const (
	openLimit  = 55 * time.Second // Open, which asks its peers for up to 48 s if the directory is damaged
	closeLimit = 20 * time.Second // Close, and what Shutdown takes beyond its ctx
	late       = 50 * time.Millisecond
)

// within reports a violation unless stop is called within limit. It reports at the limit, so that a
// hung test shows where it hangs. If unless is not nil and returns true, nothing is reported.
func (k *checker) within(limit time.Duration, unless func() bool, format string, args ...any) (stop func()) {
	t := time.AfterFunc(limit, func() {
		if unless == nil || !unless() {
			k.failf(format+": did not return within %v", append(args, limit)...)
		}
	})
	return func() { t.Stop() }
}

// byDeadline reports a violation unless stop is called by shortly after the deadline of ctx.
func (k *checker) byDeadline(ctx context.Context, what string) (stop func()) {
	d, ok := ctx.Deadline()
	if !ok {
		return func() {}
	}
	left := max(time.Until(d), 0) + late
	t := time.AfterFunc(left, func() { k.failf("%s did not return by %v after its deadline", what, late) })
	return func() { t.Stop() }
}
