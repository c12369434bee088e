package raftnet

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// wireVersion is the version of everything in this package that two nodes exchange. A node of
// another version is refused.
const wireVersion = 1

// helloLimit bounds the frames that are exchanged before both sides know each other.
const helloLimit = 1 << 10

// ErrForeignCluster says that the peer belongs to another cluster.
var ErrForeignCluster = errors.New("raftnet: peer belongs to another cluster")

var (
	errWrongNode     = errors.New("raftnet: another node is at that address")
	errWireVersion   = errors.New("raftnet: peer speaks another version of the protocol")
	errNotHello      = errors.New("raftnet: not a hello")
	errUnknownAddr   = errors.New("raftnet: address of node unknown")
	errRefused       = errors.New("raftnet: peer refused the connection")
	errDuplicatePeer = errors.New("raftnet: another process of that node is known")
	errDuplicateSelf = errors.New("raftnet: peer knows another process of this node")
)

// A Boot identifies one process of a node. The nonce distinguishes it from a copy with the same
// incarnation.
type Boot struct{ Incarnation, Nonce uint64 }

func (b Boot) append(to []byte) []byte {
	to = binary.AppendUvarint(to, b.Incarnation)
	return binary.LittleEndian.AppendUint64(to, b.Nonce)
}

// cutBoot reads a Boot and returns the remaining bytes.
func cutBoot(from []byte) (b Boot, rest []byte, ok bool) {
	incarnation, n := binary.Uvarint(from)
	if n <= 0 || len(from) < n+8 {
		return Boot{}, nil, false
	}
	return Boot{incarnation, binary.LittleEndian.Uint64(from[n:])}, from[n+8:], true
}

// A hello opens a connection. On the wire: wireVersion, format as a varint, the boot, then the
// three strings, each after its length as one byte.
type hello struct {
	format       uint32
	boot         Boot
	cluster      string
	node, target string
}

// The answer to a hello is one of these bytes. The receiver's cluster follows wrongCluster, and its
// boot follows helloAccepted.
const (
	helloAccepted byte = iota + 1
	wrongCluster
	wrongNode
	wrongVersion
	duplicateNode // another process of the caller's node is known: the caller must stop
)

func (h hello) append(b []byte) []byte {
	b = append(b, wireVersion)
	b = binary.AppendUvarint(b, uint64(h.format))
	b = h.boot.append(b)
	for _, s := range []string{h.cluster, h.node, h.target} {
		b = append(b, byte(len(s)))
		b = append(b, s...)
	}
	return b
}

// decodeHello decodes a hello. It returns errNotHello for malformed bytes, and errWireVersion for
// another version, which it does not decode further.
func decodeHello(b []byte) (h hello, err error) {
	if len(b) == 0 {
		return h, errNotHello
	}
	if b[0] != wireVersion {
		return h, fmt.Errorf("%w: %d, ours is %d", errWireVersion, b[0], wireVersion)
	}
	format, n := binary.Uvarint(b[1:])
	if n <= 0 || format > 1<<32-1 {
		return h, errNotHello
	}
	h.format = uint32(format)
	var ok bool
	h.boot, b, ok = cutBoot(b[1+n:])
	if !ok {
		return h, errNotHello
	}
	for _, s := range []*string{&h.cluster, &h.node, &h.target} {
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return h, errNotHello
		}
		*s = string(b[1 : 1+int(b[0])])
		b = b[1+int(b[0]):]
	}
	if len(b) != 0 || !isUUID(h.cluster) || !isUUID(h.node) || !isUUID(h.target) {
		return h, errNotHello
	}
	return h, nil
}

// checkHello decides what the receiver answers, and whether the connection may go on.
func (c *Config) checkHello(h hello) (answer []byte, err error) {
	switch {
	case h.cluster != c.Cluster:
		return append([]byte{wrongCluster}, c.Cluster...), fmt.Errorf("%w: theirs is %s, ours %s", ErrForeignCluster, h.cluster, c.Cluster)
	case !c.Admit(h.node, h.boot):
		return []byte{duplicateNode}, fmt.Errorf("%w: this is its start %d", errDuplicatePeer, h.boot.Incarnation)
	case h.target != c.Self:
		return []byte{wrongNode}, fmt.Errorf("%w: they looked for %s", errWrongNode, h.target)
	}
	return c.Boot.append([]byte{helloAccepted}), nil
}

// checkHelloReply interprets the answer that the node target gave to our hello.
func (c *Config) checkHelloReply(answer []byte, target string) error {
	if len(answer) == 0 {
		return errRefused
	}
	switch answer[0] {
	case helloAccepted:
		b, rest, ok := cutBoot(answer[1:])
		if !ok || len(rest) > 0 {
			return errNotHello
		}
		if !c.Admit(target, b) { // that process is told when it dials this node
			return fmt.Errorf("%w: its start %d is at that address", errDuplicatePeer, b.Incarnation)
		}
		return nil
	case wrongCluster:
		return fmt.Errorf("%w: theirs is %q, ours %s", ErrForeignCluster, answer[1:], c.Cluster)
	case wrongNode:
		return errWrongNode
	case wrongVersion:
		return errWireVersion
	case duplicateNode:
		return errDuplicateSelf
	}
	return errRefused
}
