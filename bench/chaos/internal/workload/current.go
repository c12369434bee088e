//go:build !release

package workload

// current returns the workloads that need an API that is newer than the oldest release.
func current() []func(*Client) { return []func(*Client){pools, schedules, Cursors, Discovery} }
