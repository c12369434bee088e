package membership

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/oarlock/oarlock/transport/secure"
)

// errClusterName says that two nodes do not accept each other because of Config.ClusterName. Its
// text is part of the wire format: it begins the message that refuses a full exchange.
var errClusterName = errors.New("cluster names differ")

// A clusterName is Config.ClusterName.
type clusterName string

// A badge is what a record says about its node's cluster name. A record has no room for the name.
type badge struct {
	digest       uint32 // zero for a node without a name
	joinsUnnamed bool
}

func newBadge(c Config) badge {
	if c.ClusterName == "" {
		return badge{}
	}
	sum := sha256.Sum256([]byte(c.ClusterName))
	return badge{digest: max(binary.BigEndian.Uint32(sum[:]), 1), joinsUnnamed: c.JoinUnnamed}
}

// accepts reports whether two nodes may gossip with each other. It is symmetric. A named and an
// unnamed node may do so if they already belong to one cluster, which is then adopting a name.
func (c claim) accepts(other claim) bool {
	switch {
	case c.digest == other.digest:
		return true
	case c.digest != 0 && other.digest != 0:
		return false
	}
	return c.joinsUnnamed || other.joinsUnnamed || c.Cluster != "" && c.Cluster == other.Cluster
}

// The first byte of Record.security in record.proto.
const (
	phaseMask       = 0x0f
	joinsUnnamedBit = 0x10
)

// encodeSecurity returns nothing for a plaintext node without a name, whose record is then that of
// release 0.1.0.
func encodeSecurity(p secure.Phase, b badge) []byte {
	flags := byte(p) & phaseMask
	if b.joinsUnnamed {
		flags |= joinsUnnamedBit
	}
	switch {
	case b.digest != 0:
		return binary.BigEndian.AppendUint32([]byte{flags}, b.digest)
	case flags != 0:
		return []byte{flags}
	}
	return nil
}

func parseSecurity(field []byte) (p secure.Phase, b badge) {
	if len(field) >= 5 {
		b = badge{digest: binary.BigEndian.Uint32(field[1:])}
		b.joinsUnnamed = b.digest != 0 && field[0]&joinsUnnamedBit != 0
	}
	if len(field) > 0 {
		p = secure.Phase(field[0] & phaseMask)
	}
	return p, b
}

func (n clusterName) String() string {
	if n == "" {
		return "no cluster name"
	}
	return fmt.Sprintf("the cluster name %q", string(n))
}

// mismatch describes why the node with record c is not accepted.
func (n clusterName) mismatch(c claim) error {
	theirs := "another cluster name"
	if c.digest == 0 {
		theirs = clusterName("").String()
	}
	return fmt.Errorf("%w: node %q at %s has %s, and this node has %v", errClusterName, c.Name, c.Addr, theirs, n)
}

// refusal is the text that tells a peer why it is not accepted.
func (n clusterName) refusal() string {
	return fmt.Sprintf("%v: the peer has %v", errClusterName, n)
}

// refusedBy returns an error if text is a peer's refusal.
func (n clusterName) refusedBy(text string) error {
	rest, ok := strings.CutPrefix(text, errClusterName.Error())
	if !ok {
		return nil
	}
	if checkText(rest) != nil {
		rest = ""
	}
	return fmt.Errorf("%w%s, and this node has %v", errClusterName, rest, n)
}

// clusterName returns the name of this node's cluster, which never changes.
func (t *table) clusterName() clusterName { return t.name }

// vetExchange refuses a full exchange that lists other nodes, of which this node accepts none. Such
// a peer must not learn the members from the answer: release 0.1.0 would join them.
func (t *table) vetExchange(records [][]byte) (err error) {
	self := t.claim()
	for _, record := range records {
		switch c, malformed := parse(record); {
		case malformed != nil || c.ID == self.ID:
		case self.accepts(c):
			return nil
		default:
			err = t.name.mismatch(c)
		}
	}
	return err
}

// refused counts gossip from addr that was refused, and logs the first of its kind from that host.
func (t *table) refused(addr string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refusedLocked(addr, err)
}

func (t *table) refusedLocked(addr string, err error) {
	host, _, splitErr := net.SplitHostPort(addr)
	if splitErr != nil {
		host = addr
	}
	if errors.Is(err, errClusterName) {
		t.stats.ClusterNameMismatches++
		t.complainLocked("name "+host, "ignoring a node with a different ClusterName", "peer", host, "err", err)
		return
	}
	t.stats.Malformed++
	t.complainLocked("malformed "+host, "refused gossip", "peer", host, "err", err)
}

// Stats are counters of refused gossip since Open.
type Stats struct {
	Malformed             uint64 // malformed, oversized or undecryptable packets and streams
	ClusterNameMismatches uint64 // exchanges and records that either side refused by name
}

// Stats returns the counters. It never blocks on the network.
func (m *Membership) Stats() Stats {
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	return m.table.stats
}
