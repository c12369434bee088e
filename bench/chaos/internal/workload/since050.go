//go:build !before0.5.0

package workload

// since050 returns the workloads that need the API of release 0.5.0.
func since050() []func(*Client) { return []func(*Client){tasks} }
