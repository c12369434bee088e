package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
)

// The sources of a backup.
const (
	Live     = "live"
	Stale    = "stale"
	Salvaged = "salvaged"
)

// Header is the payload of the header frame.
type Header struct {
	Source      string    `json:"source"`
	Time        time.Time `json:"time"`
	Cluster     string    `json:"cluster"`
	ClusterName string    `json:"cluster_name,omitempty"`
	Node        string    `json:"node"`
	Shards      int       `json:"shards"`
	Replicas    int       `json:"replicas"`
	// ReplicasChanged means that Replicas was set after the bootstrap, so nodes may still be configured
	// with another value.
	ReplicasChanged bool `json:"replicas_changed,omitempty"`
}

func (h *Header) valid() bool {
	return slices.Contains([]string{Live, Stale, Salvaged}, h.Source) && h.Cluster != "" &&
		h.Shards >= 1 && h.Shards <= base.MaxShards && validReplicas(h.Replicas)
}

func validReplicas(n int) bool { return n%2 == 1 && n <= 7 }

// Copy is the payload of a copy frame. It describes one state of one shard.
type Copy struct {
	Shard int    `json:"shard"`
	Node  string `json:"node"`
	// Time is a date up to which the copy has all acknowledged writes, or zero if none is known.
	Time     time.Time     `json:"time,omitzero"`
	Format   uint32        `json:"format"`
	Term     uint64        `json:"term,string"`
	Index    uint64        `json:"index,string"`
	Token    fsm.Token     `json:"token,string"`
	Revision fsm.Revision  `json:"revision,string"`
	Passed   time.Duration `json:"passed,string"`
}

func (c *Copy) valid(shards int) bool {
	return c.Shard >= 1 && c.Shard <= shards && c.Format >= 1 &&
		c.Token <= math.MaxInt64 && c.Revision <= math.MaxInt64 && c.Passed >= 0
}

// newerThan applies Raft's rule for which of two logs is more up to date. The newer log has every
// committed entry of the other.
func (c *Copy) newerThan(other *Copy) bool {
	return c.Term > other.Term || c.Term == other.Term && c.Index > other.Index
}

// trailer is the payload of the end frame.
type trailer struct {
	Warnings []string `json:"warnings,omitempty"`
}

// Info describes a complete backup.
type Info struct {
	Header
	Version  int
	Copies   []*Section // in shard order
	Warnings []string
	Bytes    int64
}

// Missing returns the shards of which the backup has no copy.
func (i *Info) Missing() (shards []int) {
	for s := 1; s <= i.Shards; s++ {
		if i.copyOf(s) == nil {
			shards = append(shards, s)
		}
	}
	return shards
}

func (i *Info) copyOf(shard int) *Section {
	if at := slices.IndexFunc(i.Copies, func(s *Section) bool { return s.Shard == shard }); at >= 0 {
		return i.Copies[at]
	}
	return nil
}

// A Section is a copy within a file. As a visitor, it counts the items and checks their order.
type Section struct {
	Copy
	Records, Jobs, Sessions, Grants, Ephemeral int
	Bytes                                      int64

	items   position // of the first items frame
	end     position // after the done frame
	lastJob string
	lastKey []byte
}

func (s *Section) add(items []byte) error {
	s.Bytes += int64(len(items))
	return decodeItems(items, &s.Copy, s)
}

// Job counts a job.
func (s *Section) Job(j fsm.ExportedJob) error {
	if j.Name <= s.lastJob {
		return fmt.Errorf("%w: shard %d has job %q out of order", ErrBad, s.Shard, j.Name)
	}
	s.lastJob = j.Name
	s.Jobs++
	return nil
}

// Session counts a session.
func (s *Section) Session(fsm.Token, string) error {
	s.Sessions++
	return nil
}

// Grant counts a grant.
func (s *Section) Grant(fsm.ExportedGrant) error {
	s.Grants++
	return nil
}

// Record counts a record.
func (s *Section) Record(r fsm.Record) error {
	if bytes.Compare(r.Key, s.lastKey) <= 0 {
		return fmt.Errorf("%w: shard %d has key %q out of order", ErrBad, s.Shard, r.Key)
	}
	s.lastKey = append(s.lastKey[:0], r.Key...)
	if r.Session != 0 {
		s.Ephemeral++
	} else {
		s.Records++
	}
	return nil
}

// Progress is how far a backup or restore has come.
type Progress struct {
	ShardsDone, Shards int
	Bytes              int64
}

// progressBytes is the distance between two reports of progress within a shard.
const progressBytes = 1 << 20

// A meter reports progress. The function may be nil.
type meter struct {
	report func(Progress)
	Progress
	reported int64
}

func (m *meter) reach(bytes int64) {
	m.Bytes = bytes
	if m.Bytes-m.reported >= progressBytes {
		m.send()
	}
}

func (m *meter) finishShard() {
	m.ShardsDone++
	m.send()
}

func (m *meter) send() {
	m.reported = m.Bytes
	if m.report != nil {
		m.report(m.Progress)
	}
}

func unmarshal(what string, payload []byte, v any) error {
	if err := json.Unmarshal(payload, v); err != nil {
		return fmt.Errorf("%w: its %s is malformed: %w", ErrBad, what, err)
	}
	return nil
}
