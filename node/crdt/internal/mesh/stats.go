package mesh

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt/internal/state"
)

// openReplicas has each open *Replica of the process as a key. It is a package variable because a node
// has no place for the state of other packages.
var openReplicas sync.Map

// Stats is crdt.Stats, which documents the fields.
type Stats struct {
	Kind, Name          string
	Keys, MaxKeys       int
	Entries, MaxEntries int
	Refused             uint64
	Peers, Unreachable  int
}

// StatsOf describes the open replicas of a node.
func StatsOf(n *node.Node) (all []Stats) {
	for key := range openReplicas.Range {
		if r := key.(*Replica); r.node == n {
			all = append(all, r.stats())
		}
	}
	return all
}

func (r *Replica) stats() Stats {
	x := Stats{Name: r.name, Refused: r.refused.Load()}
	r.View(func(s *state.State, now time.Duration) {
		c := s.Config()
		x.Kind, x.MaxKeys, x.MaxEntries = string(c.Kind), c.MaxKeys, c.MaxEntries
		x.Keys, x.Entries = s.Len(now), s.Entries()
	})
	x.Peers, x.Unreachable = r.peers.count()
	return x
}

// count returns the members whose replicas answer, and the members that seem to run but do not answer.
func (p *peers) count() (working, unreachable int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, peer := range p.byID {
		if !peer.failing() && !peer.absent {
			working++
		} else if peer.failing() && peer.up {
			unreachable++
		}
	}
	return working, unreachable
}
