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

// A clusterNameTag stands for the cluster name in a record, which has no room for the name itself.
// The tag is zero exactly if the node has no cluster name.
type clusterNameTag struct {
	digest       uint32 // zero for a node without a name
	joinsUnnamed bool
}

func newClusterNameTag(c Config) clusterNameTag {
	if c.ClusterName == "" {
		return clusterNameTag{}
	}
	sum := sha256.Sum256([]byte(c.ClusterName))
	return clusterNameTag{digest: max(binary.BigEndian.Uint32(sum[:]), 1), joinsUnnamed: c.JoinUnnamed}
}

// accepts reports whether two nodes may gossip with each other. It is symmetric. A named and an
// unnamed node may do so if they already belong to one cluster, which is then adopting a name.
func (rec versionedRecord) accepts(other versionedRecord) bool {
	switch {
	case rec.digest == other.digest:
		return true
	case rec.digest != 0 && other.digest != 0:
		return false
	}
	sameCluster := rec.Cluster != "" && rec.Cluster == other.Cluster
	return rec.joinsUnnamed || other.joinsUnnamed || sameCluster
}

// The first byte of Record.security in record.proto.
const (
	phaseMask       = 0x0f
	joinsUnnamedBit = 0x10
)

// encodeSecurity returns nothing for a plaintext node without a name.
func encodeSecurity(p secure.Phase, tag clusterNameTag) []byte {
	flags := byte(p) & phaseMask
	if tag.joinsUnnamed {
		flags |= joinsUnnamedBit
	}
	switch {
	case tag.digest != 0:
		return binary.BigEndian.AppendUint32([]byte{flags}, tag.digest)
	case flags != 0:
		return []byte{flags}
	}
	return nil
}

func parseSecurity(field []byte) (p secure.Phase, tag clusterNameTag) {
	if len(field) >= 5 {
		tag = clusterNameTag{digest: binary.BigEndian.Uint32(field[1:])}
		tag.joinsUnnamed = tag.digest != 0 && field[0]&joinsUnnamedBit != 0
	}
	if len(field) > 0 {
		p = secure.Phase(field[0] & phaseMask)
	}
	return p, tag
}

func (n clusterName) String() string {
	if n == "" {
		return "no cluster name"
	}
	return fmt.Sprintf("the cluster name %q", string(n))
}

// mismatch describes why the node with record rec is not accepted.
func (n clusterName) mismatch(rec versionedRecord) error {
	theirs := "another cluster name"
	if rec.digest == 0 {
		theirs = clusterName("").String()
	}
	return fmt.Errorf("%w: node %q at %s has %s, and this node has %v", errClusterName, rec.Name, rec.Addr, theirs, n)
}

// refusal is the text that tells a peer why it is not accepted.
func (n clusterName) refusal() string {
	return fmt.Sprintf("%v: the peer has %v", errClusterName, n)
}

// parseRefusal returns an error if text is a peer's refusal.
func (n clusterName) parseRefusal(text string) error {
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

// validateExchange refuses a full exchange that lists other nodes, of which this node accepts none.
// Such a peer must not learn the members from the answer.
func (t *table) validateExchange(records [][]byte) (err error) {
	self := t.selfRecord()
	for _, record := range records {
		switch rec, malformed := decodeRecord(record); {
		case malformed != nil || rec.ID == self.ID:
		case self.accepts(rec):
			return nil
		default:
			err = t.name.mismatch(rec)
		}
	}
	return err
}

// onRefused counts gossip from addr that was refused, and logs the first of its kind from that
// host.
func (t *table) onRefused(addr string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.onRefusedLocked(addr, err)
}

func (t *table) onRefusedLocked(addr string, err error) {
	host, _, splitErr := net.SplitHostPort(addr)
	if splitErr != nil {
		host = addr
	}
	if errors.Is(err, errClusterName) {
		t.stats.ClusterNameMismatches++
		t.warnOnceLocked("name "+host, "ignoring a node with a different ClusterName", "peer", host, "err", err)
		return
	}
	t.stats.Malformed++
	t.warnOnceLocked("malformed "+host, "refused gossip", "peer", host, "err", err)
}

// Stats are counters of refused gossip since Open.
type Stats struct {
	Malformed             uint64 // malformed or oversized packets and streams
	ClusterNameMismatches uint64 // exchanges and records that either side refused by name
}

// Stats returns the counters. It never blocks on the network.
func (m *Membership) Stats() Stats {
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	return m.table.stats
}
