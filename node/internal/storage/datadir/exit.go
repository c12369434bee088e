package datadir

// An Exit says how a process of the node ends. It names the incarnation, because release 0.6.0 preserves
// the field without updating it.
type Exit struct {
	Incarnation uint64 `json:"incarnation"`
	Graceful    bool   `json:"graceful,omitempty"`
}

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
	return last.Graceful, last.Incarnation != 0 && last.Incarnation+1 == d.opened.Incarnation
}
