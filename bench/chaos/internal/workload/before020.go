//go:build before0.2.0

package workload

func since020() []func(*Client) { return nil }

// Steady needs pools and cron, so the lab refuses lasting faults beside this release.
func Steady(*Client) { panic("the steady workload is not available in this release") }
