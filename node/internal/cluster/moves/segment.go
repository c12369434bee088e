package moves

import (
	"bytes"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// segmentSize is about the most bytes of a segment. The system shard's other writes wait behind a segment.
const segmentSize = 64 << 10

// A group is the stored form of entries that differ only in their keys, tokens and times. A segment is a
// JSON array of groups. Later releases may add fields and kinds.
type group struct {
	groupID
	At      int64       `json:"at"` // in Unix milliseconds
	Keys    [][]byte    `json:"keys"`
	Tokens  []fsm.Token `json:"tokens"`
	Offsets []int64     `json:"offsets"` // in milliseconds from At
}

type groupID struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name,omitempty"`
	Details
}

// encodeSegments returns the segments of the newest entries that fit into about limit bytes, oldest first.
func encodeSegments(entries iter.Seq[Entry], limit int) (segments [][]byte) {
	rest := slices.SortedFunc(entries, func(a, b Entry) int { return b.At.Compare(a.At) })
	for len(rest) > 0 && limit > 0 {
		segment, count := encodeSegment(rest)
		segments = append(segments, segment)
		rest = rest[count:]
		limit -= len(segment)
	}
	slices.Reverse(segments)
	return segments
}

// encodeSegment encodes as many of the first entries as fit into a segment.
func encodeSegment(entries []Entry) (segment []byte, count int) {
	const groupOverhead, entryOverhead = 64, 32
	groups := map[groupID]*group{}
	for size := 0; count < len(entries) && size < segmentSize; count++ {
		e := entries[count]
		id := groupID{e.Subject.Kind, e.Subject.Name, e.Details}
		g := groups[id]
		if g == nil {
			g = &group{groupID: id, At: e.At.UnixMilli()}
			groups[id] = g
			head, _ := json.Marshal(id) // Strings and booleans always encode.
			size += groupOverhead + len(head)
		}
		g.Keys = append(g.Keys, []byte(e.Subject.Key))
		g.Tokens = append(g.Tokens, e.Token)
		g.Offsets = append(g.Offsets, e.At.UnixMilli()-g.At)
		size += entryOverhead + len(e.Subject.Key)*4/3
	}
	segment, _ = json.Marshal(slices.Collect(maps.Values(groups))) // So do bytes and integers.
	return segment, count
}

// decodeSegment returns the entries of some subjects. It skips whatever is damaged.
func decodeSegment(segment []byte, subjects []Subject) (entries []Entry) {
	mentioned := func(s Subject) bool {
		key, _ := json.Marshal([]byte(s.Key)) // Bytes always encode.
		return bytes.Contains(segment, key)
	}
	var groups []group
	if !slices.ContainsFunc(subjects, mentioned) || json.Unmarshal(segment, &groups) != nil {
		return nil
	}
	for _, g := range groups {
		for i := range min(len(g.Keys), len(g.Tokens), len(g.Offsets)) {
			if s := (Subject{g.Kind, g.Name, string(g.Keys[i])}); slices.Contains(subjects, s) {
				entries = append(entries, Entry{s, g.Tokens[i], time.UnixMilli(g.At + g.Offsets[i]).UTC(), g.Details})
			}
		}
	}
	return entries
}
