package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
)

// The exit codes of lock and once, which otherwise exit with the code of their command. The last
// four are those of timeout(1).
const (
	exitLeftovers  = 119 // with --strict, background processes failed or had to be terminated
	exitUnrecorded = 120 // the command succeeded, but its completion may not be on record
	exitDone       = 121
	exitHeld       = 122
	exitLost       = 123
	exitTimeout    = 124
	exitFailed     = 125
	exitCannotRun  = 126
	exitNotFound   = 127
)

// An exitError is an error with its own exit code.
type exitError struct {
	code int
	err  error // nil if code is that of the user's command, which has explained itself
}

func (e *exitError) Unwrap() error { return e.err }

func (e *exitError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit status %d", e.code)
	}
	return (&shownError{e.err}).Error()
}

// withExitCode gives an error the code exitFailed, unless it has one. The code 0 is no error.
func withExitCode(cmd *cobra.Command, err error) error {
	exit, ok := errors.AsType[*exitError](err)
	switch {
	case err == nil, ok && exit.code == 0:
		return nil
	case !ok:
		exit = &exitError{exitFailed, err}
	}
	cmd.SilenceErrors, cmd.SilenceUsage = exit.err == nil, true
	return exit
}
