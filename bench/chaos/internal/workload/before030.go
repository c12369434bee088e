//go:build before0.3.0

package workload

func since030() []func(*Client) { return nil }
