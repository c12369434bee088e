package task

import (
	"context"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

func (s *localSet) lendDefinition(context.Context, string, []byte) ([]byte, error) {
	if known := s.definition.Load(); known != nil {
		return *known, nil
	}
	return nil, node.ErrNotFound
}

// borrow uses a borrowed definition, which may be nil, until the watch reports the stored definition. It
// ignores errors, because followPlacement reports them later. An outdated definition is as safe as a
// lagging watch.
func (s *localSet) borrow(value []byte) {
	d, err := taskstore.ParseDefinition(value)
	if value == nil || err != nil {
		return
	}
	s.keeper.Assume(value)
	s.rt.Tasks.Go(func() { // Stops when the pool is open, or with the node.
		p, err := s.poolOf(s.rt.Ctx, d)
		s.placing.Lock()
		defer s.placing.Unlock()
		if err == nil && s.definition.CompareAndSwap(nil, &value) {
			s.place(p, d.PerKey && p == nil)
		}
	})
}
