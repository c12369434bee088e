package datadir

import (
	"errors"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/raft"
)

// ErrCopied marks the failure of a node whose directory is one of two copies.
var ErrCopied = base.Mark(errors.New("the data directory is one of two copies"), base.ErrDirUnusable)

// copyIncarnationJump is more than the number of starts that a copy of the directory has had.
const copyIncarnationJump = 1 << 20

// Mark makes the directory refuse further starts if the node failed, with why, because the
// directory is a duplicate, an outdated copy, or was removed by a recovery.
func (d *Dir) Mark(why error) error {
	switch {
	case errors.Is(why, ErrCopied):
		if err := d.replace(CopiedFile, []byte(why.Error()+"\n")); err != nil {
			return err
		}
		return d.jumpIncarnation()
	case errors.Is(why, ErrExpelled):
		return d.Update(func(st *State) bool { return st.Expel(st.ID) })
	case errors.Is(why, raft.ErrWentBack):
		return d.replace(outdatedFile, []byte(why.Error()+"\n"))
	}
	return nil
}

// jumpIncarnation raises the incarnation far above that of the other copy, so that peers accept
// this directory if the operator keeps it.
func (d *Dir) jumpIncarnation() error {
	return d.Update(func(st *State) bool {
		st.Incarnation += copyIncarnationJump
		st.BootID = ""
		return true
	})
}
