//go:build released

package workload

func unreleased() []func(*Client) { return nil }
