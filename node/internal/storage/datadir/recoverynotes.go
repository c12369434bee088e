package datadir

import (
	"maps"
	"slices"
	"time"
)

// RecoveryNotes has the facts about past recoveries that the layouts do not carry. Members exchange and
// merge these notes. Any note may be missing, because not every stored recovery has notes. The maps
// and their slices are never changed in place.
type RecoveryNotes struct {
	// Addresses has the last addresses of each expelled node. The survivors may have known different ones.
	Addresses map[string][]string `json:"addresses,omitempty"`
	// Origins describes the latest attempt to recover each shard.
	Origins map[int]OriginNote `json:"origins,omitempty"`
}

// An OriginNote says from what the group of an epoch began.
type OriginNote struct {
	Epoch uint64    `json:"epoch"`
	From  string    `json:"from"`
	Date  time.Time `json:"date,omitzero"` // of the backup, or of the copy's last write
}

// A CopyNote has the facts about a copy that only a replica's log can tell. A spare copy has no log, so
// its node keeps this note.
type CopyNote struct {
	Index   uint64    `json:"index,string"` // the last entry of the copy that the note describes
	Replica uint64    `json:"replica,string"`
	Date    time.Time `json:"date,omitzero"` // of the last write
}

// IsZero keeps the field out of node.json until it is used.
func (n RecoveryNotes) IsZero() bool { return len(n.Addresses)+len(n.Origins) == 0 }

// Merge returns the notes of both n and other, and reports whether other has added anything.
func (n RecoveryNotes) Merge(other RecoveryNotes) (merged RecoveryNotes, changed bool) {
	merged = RecoveryNotes{Addresses: maps.Collect(maps.All(n.Addresses)), Origins: maps.Collect(maps.All(n.Origins))}
	for id, addrs := range other.Addresses {
		for _, addr := range addrs {
			if !slices.Contains(merged.Addresses[id], addr) {
				merged.Addresses[id] = append(slices.Clone(merged.Addresses[id]), addr)
				changed = true
			}
		}
	}
	for shard, origin := range other.Origins {
		if origin.Epoch > merged.Origins[shard].Epoch {
			merged.Origins[shard] = origin
			changed = true
		}
	}
	return merged, changed
}
