//go:build !unix

package supervise

import (
	"context"
	"errors"
	"time"
)

var errUnsupported = errors.New("this system has no process groups, so a command cannot be supervised")

// A Supervisor is not available on this system.
type Supervisor struct{}

// New fails.
func New(context.Context, Streams) (*Supervisor, context.Context, error) {
	return nil, nil, errUnsupported
}

// Run fails.
func (*Supervisor) Run(context.Context, Command, func() time.Duration) (Result, error) {
	return Result{}, errUnsupported
}

// Close does nothing.
func (*Supervisor) Close() {}

// Session returns 0.
func Session() int { return 0 }
