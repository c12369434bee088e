//go:build !before0.2.0

package workload

// since020 returns the workloads that need the API of release 0.2.0.
func since020() []func(*Client) { return []func(*Client){pools, schedules, Cursors, Discovery} }
