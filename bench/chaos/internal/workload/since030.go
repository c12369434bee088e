//go:build !before0.3.0

package workload

// since030 returns the workloads that need the API of release 0.3.0.
func since030() []func(*Client) { return []func(*Client){Calls, entities} }
