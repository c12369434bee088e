//go:build before0.5.0

package workload

func since050() []func(*Client) { return nil }
