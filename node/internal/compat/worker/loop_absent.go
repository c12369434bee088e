//go:build release0.1.0 || release0.2.0 || release0.3.0 || release0.4.0 || release0.5.0 || release0.6.0 || release0.7.0 || release0.8.0 || release0.9.0

package main

import (
	"errors"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

func runLoop(*node.Node, protocol.Request) error {
	return errors.New("releases up to 0.9.0 have no loops")
}
