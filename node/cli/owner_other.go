//go:build !unix

package cli

import "os"

// inheritOwner does nothing on a system where a file inherits the permissions of its directory.
func inheritOwner(*os.File, string) error { return nil }
