//go:build release

package workload

func current() []func(*Client) { return nil }
