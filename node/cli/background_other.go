//go:build !unix

package cli

// inBackground is always false on a system without job control.
func inBackground(any) bool { return false }
