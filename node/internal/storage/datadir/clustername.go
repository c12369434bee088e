package datadir

import (
	"fmt"

	"github.com/oarlock/oarlock/node/internal/base"
)

// UseClusterName stores the name of the node's cluster. It refuses to replace one name with another
// once the node belongs to a cluster, because the node's own peers would ignore it.
func (d *Dir) UseClusterName(name string) error {
	st := d.State()
	renames := st.ClusterName != "" && name != "" && name != st.ClusterName
	if st.Founded && renames {
		return fmt.Errorf("%w: Config.ClusterName = %q: Config.Dir = %q belongs to the cluster %q: "+
			"use that name, or, to rename the cluster, first restart all its nodes without a name",
			base.ErrInvalid, name, d.dir, st.ClusterName)
	}
	err := d.Update(func(st *State) bool {
		changed := st.ClusterName != name
		st.ClusterName = name
		return changed
	})
	if err != nil {
		return d.unwritableError(err)
	}
	return nil
}
