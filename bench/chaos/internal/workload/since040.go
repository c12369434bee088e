//go:build !before0.4.0

package workload

// since040 returns the workloads that need the API of release 0.4.0.
func since040() []func(*Client) { return []func(*Client){banks} }
