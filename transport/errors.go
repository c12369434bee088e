package transport

import "errors"

// Reasons for refusing an incoming connection. They appear in the log, and no call returns them.
var (
	errMagic   = errors.New("transport: not an oarlock connection")
	errVersion = errors.New("transport: unknown version of the connection header")
	errProto   = errors.New("transport: unknown protocol")
	errBacklog = errors.New("transport: nobody accepts connections of this protocol fast enough")
	errTooMany = errors.New("transport: too many open connections")
	errTLS     = errors.New("transport: the peer uses TLS, and this node has no secret or certificate")
	errPending = errors.New("transport: too many connections have not sent their header yet")
)

// ErrInvalid means that a Config is invalid. The message names each field, its value and the fix.
var ErrInvalid = errors.New("transport: invalid config")
