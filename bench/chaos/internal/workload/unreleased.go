//go:build !released

package workload

// unreleased returns the workloads that need an API that no release has.
func unreleased() []func(*Client) { return nil }
