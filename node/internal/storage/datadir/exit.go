package datadir

import "fmt"

// An Exit says how a process of the node ends. It names the incarnation, because a stored Exit may
// be that of an earlier process.
type Exit struct {
	Incarnation string `json:"incarnation"`
	Graceful    bool   `json:"graceful,omitempty"`
}

// newExit pads the incarnation, so that the field does not grow with restarts.
func newExit(incarnation uint64) Exit { return Exit{Incarnation: fmt.Sprintf("%010d", incarnation)} }

// MarkShutdown records that this process is stopping gracefully.
func (d *Dir) MarkShutdown() error {
	return d.Update(func(st *State) bool {
		was := st.Exit.Graceful
		st.Exit.Graceful = true
		return !was
	})
}

// LastExit reports whether the node's previous process called MarkShutdown, if that is known.
func (d *Dir) LastExit() (graceful, known bool) {
	last := d.lastExit
	return last.Graceful, last.Incarnation == newExit(d.opened.Incarnation-1).Incarnation
}
