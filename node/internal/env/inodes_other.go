//go:build !linux

package env

func countInodes(string) (free, total uint64) { return 0, 0 }
