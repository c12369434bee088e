package datadir

import (
	"math"

	"github.com/oarlock/oarlock/node/internal/base"
)

// anyFormat opens a directory of any format for a tool that runs no node, and so supports no format.
const anyFormat = math.MaxUint32

// Starts is a range of consecutive incarnations.
type Starts struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// noteSupport adds the current incarnation to the range of each delayed format that the binary supports.
// An older binary counts its incarnation too, but extends no range, so its start leaves a gap.
func (st *State) noteSupport(binaryFormat uint32) {
	if binaryFormat == anyFormat {
		return
	}
	for format := uint32(base.LastImmediateFormat + 1); format <= binaryFormat; format++ {
		starts, known := st.Supported[format]
		if !known || starts.Last+1 != st.Incarnation {
			starts.First = st.Incarnation
		}
		starts.Last = st.Incarnation
		if st.Supported == nil {
			st.Supported = map[uint32]Starts{}
		}
		st.Supported[format] = starts
	}
}

// FinishedFormat returns the newest format that needs no further wait, as far as the directory shows.
func (d *Dir) FinishedFormat() uint32 { return max(base.LastImmediateFormat, d.FormatInUse()) }
