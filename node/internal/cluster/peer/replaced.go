package peer

import (
	"errors"
	"strings"

	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// replacedText is part of the protocol, because releases up to 0.4.0 send and expect no code with it.
const replacedText = " is at that address now"

// ReplacedBy returns the error for a request to a node whose address the given node has taken.
func ReplacedBy(node string) error {
	return &rpc.RemoteError{Code: wire.CodeReplaced, Text: "node " + node + replacedText}
}

// IsReplaced reports whether a peer has answered with the error of ReplacedBy.
func IsReplaced(err error) bool {
	remote, ok := errors.AsType[*rpc.RemoteError](err)
	if !ok {
		return false
	}
	return remote.Code == wire.CodeReplaced || remote.Code == 0 && strings.HasSuffix(remote.Text, replacedText)
}
