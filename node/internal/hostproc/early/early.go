// Package early runs before dragonboat's packages are initialized. It records the settings of the
// standard logger, which dragonboat overwrites, and leaves a working directory in which dragonboat
// would panic.
//
// Go initializes the first package, by import path, whose imports are all initialized. dragonboat's
// logging package imports log/syslog. This package imports exactly what log/syslog waits for and
// sorts before it. It therefore runs before dragonboat, and as late as possible, after the packages
// of the program that configure logging. Adding an import here can break that order; the tests of
// package hostproc check it.
package early

import (
	"log"
	_ "net" // see the package comment
	"os"
)

// The settings of the standard logger before dragonboat's packages were initialized.
var (
	LogWriter = log.Writer()
	LogFlags  = log.Flags()
	LogPrefix = log.Prefix()
)

// WorkDirErr is the reason why the process left its working directory, or nil if it did not.
var WorkDirErr = leaveUnusableWorkDir()

// leaveUnusableWorkDir changes the working directory if files cannot be looked up in it, as after
// "sudo -u service" in /root. dragonboat looks for its settings files there, and panics on any
// error but "not found".
//
// A process cannot return to a directory that it may not search. The new working directory is
// therefore an empty, deleted one: relative paths keep failing, and do not name other files.
//
// The move needs a writable temporary directory.
func leaveUnusableWorkDir() error {
	_, cause := os.Lstat("dragonboat-hard-settings.json")
	if cause == nil || os.IsNotExist(cause) {
		return nil
	}
	dir, err := os.MkdirTemp("", "oarlock-")
	if err != nil {
		_, _ = os.Stderr.WriteString("oarlock: the working directory is not accessible: " +
			"start the program in another directory, such as /\n")
		return nil // dragonboat panics next
	}
	defer func() { _ = os.Remove(dir) }() // at worst, an empty directory stays behind
	if os.Chdir(dir) != nil {
		return nil
	}
	return cause.(*os.PathError).Err //nolint:errorlint // os.Lstat documents the type
}
