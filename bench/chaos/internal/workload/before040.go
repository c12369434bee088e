//go:build before0.4.0

package workload

func since040() []func(*Client) { return nil }
