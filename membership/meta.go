package membership

import (
	"fmt"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/membership/memberpb"
)

// recordVersion is the version of the encoding. Fields that older nodes may ignore do not change
// it.
const recordVersion = 1

// A claim is a record as it is gossiped, with its position among the records of the same node.
type claim struct {
	Record
	badge
	revision uint64 // from 1 in each incarnation, raised by each change
	leaving  bool   // the node announced that it leaves
}

// newer reports whether c replaces old, a claim of the same process or an earlier one.
func (c claim) newer(old claim) bool {
	if c.Incarnation != old.Incarnation {
		return c.Incarnation > old.Incarnation
	}
	return c.Nonce == old.Nonce && c.revision > old.revision
}

// encode encodes a claim deterministically. Neither revision nor leaving affects the size, so a
// record that fits once always fits.
func encode(c claim) ([]byte, error) {
	if err := c.check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	id, _ := parseUUID(c.ID) // checked
	m := &memberpb.Record{
		Version:     recordVersion,
		Id:          id[:],
		Name:        c.Name,
		Addr:        c.Addr,
		Zone:        c.Zone,
		Tags:        c.Tags,
		Incarnation: c.Incarnation,
		Nonce:       c.Nonce,
		Founder:     uint32(c.Founder),
		MinVersion:  c.MinVersion,
		MaxVersion:  c.MaxVersion,
		Runs:        c.Runs,
		NoReplicas:  c.NoReplicas,
		Drains:      c.Drains,
		Low:         c.Low,
		Stalled:     c.Stalled,
		Leaves:      c.Leaves,
		Ephemeral:   c.Ephemeral,
		Weight:      c.Weight,
		Shards:      c.Shards,
		Replicas:    c.Replicas,
		Security:    encodeSecurity(c.Security, c.badge),
		Revision:    c.revision,
		Phase:       memberpb.Phase_PHASE_UP,
	}
	if c.Cluster != "" {
		u, _ := parseUUID(c.Cluster) // checked
		m.Cluster = u[:]
	}
	if c.Runs && c.Room >= 0 {
		m.Room = proto.Uint32(uint32(c.Room))
	}
	if c.leaving {
		m.Phase = memberpb.Phase_PHASE_LEAVING
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if len(b) > MaxRecord {
		return nil, fmt.Errorf("%w: %d bytes, at most %d are allowed; shorten tags, name or zone", ErrTooLarge, len(b), MaxRecord)
	}
	return b, nil
}

// decode parses the record of the node called name.
func decode(name string, b []byte) (claim, error) {
	c, err := parse(b)
	if err == nil && c.ID != name {
		err = fmt.Errorf("%w: of %s, sent as %s", errMalformed, c.ID, short(name))
	}
	return c, err
}

// parse accepts only what encode could have written, plus fields added by later versions.
func parse(b []byte) (claim, error) {
	if len(b) > MaxRecord {
		return claim{}, fmt.Errorf("%w: %d bytes", errMalformed, len(b))
	}
	var m memberpb.Record
	if err := proto.Unmarshal(b, &m); err != nil {
		return claim{}, fmt.Errorf("%w: %w", errMalformed, err)
	}
	if m.GetVersion() > recordVersion {
		return claim{}, fmt.Errorf("%w: %d, this node reads %d", errVersion, m.GetVersion(), recordVersion)
	}
	if m.GetVersion() == 0 || len(m.GetId()) != 16 || m.GetRevision() == 0 {
		return claim{}, fmt.Errorf("%w: version %d, %d bytes of id, revision %d", errMalformed, m.GetVersion(), len(m.GetId()), m.GetRevision())
	}
	c := claim{
		Record: Record{
			ID:          uuid.UUID(m.GetId()).String(),
			Name:        m.GetName(),
			Addr:        m.GetAddr(),
			Zone:        m.GetZone(),
			Tags:        m.GetTags(),
			Incarnation: m.GetIncarnation(),
			Nonce:       m.GetNonce(),
			Founder:     int(m.GetFounder()),
			MinVersion:  m.GetMinVersion(),
			MaxVersion:  m.GetMaxVersion(),
			Runs:        m.GetRuns(),
			NoReplicas:  m.GetNoReplicas(),
			Drains:      m.GetDrains(),
			Low:         m.GetLow(),
			Stalled:     m.GetStalled(),
			Leaves:      m.GetLeaves(),
			Ephemeral:   m.GetEphemeral(),
			Weight:      m.GetWeight(),
			Shards:      m.GetShards(),
			Replicas:    m.GetReplicas(),
		},
		revision: m.GetRevision(),
		leaving:  m.GetPhase() == memberpb.Phase_PHASE_LEAVING,
	}
	c.Security, c.badge = parseSecurity(m.GetSecurity())
	switch len(m.GetCluster()) {
	case 0:
	case 16:
		c.Cluster = uuid.UUID(m.GetCluster()).String()
	default:
		return claim{}, fmt.Errorf("%w: %d bytes of cluster", errMalformed, len(m.GetCluster()))
	}
	switch {
	case m.Room != nil:
		c.Room = int(m.GetRoom())
	case c.Runs:
		c.Room = -1
	}
	if err := c.check(); err != nil {
		return claim{}, fmt.Errorf("%w: %w", errMalformed, err)
	}
	return c, nil
}
