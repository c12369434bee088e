package task

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/taskstore"
)

// One shard has the definitions of all sets. While that shard is stopped, a new node borrows a definition
// from another node, so that it can serve the keys of the other shards. An outdated definition is as safe
// as a lagging watch.

// definitionTopic, followed by a set's name, is the topic of Node.Ask for the set's definition.
const definitionTopic = "oarlock/task-definition/"

// maxLenders is how many nodes are asked in one attempt.
const maxLenders = 8

func (s *localSet) lendDefinition(context.Context, string, []byte) ([]byte, error) {
	if known := s.definition.Load(); known != nil {
		return *known, nil
	}
	return nil, node.ErrNotFound
}

// askForDefinition returns a set's definition from some other node, or nil.
func askForDefinition(ctx context.Context, n *node.Node, name string) []byte {
	members := slices.DeleteFunc(slices.Collect(n.Members()), func(m node.Member) bool { return m.State != node.MemberAlive })
	for _, i := range rand.Perm(len(members))[:min(len(members), maxLenders)] {
		attempt, cancel := context.WithTimeout(ctx, bridge.Allow(n, time.Second))
		known, err := n.Ask(attempt, members[i].ID, definitionTopic+name, nil)
		cancel()
		if err == nil {
			return append([]byte{}, known...)
		}
	}
	return nil
}

// borrow uses a borrowed definition, which may be nil, until the watch reports the stored definition. It
// ignores errors, because followPlacement reports them later.
func (s *localSet) borrow(value []byte) {
	d, err := taskstore.ParseDefinition(value)
	if value == nil || err != nil {
		return
	}
	s.rt.Tasks.Go(func() { // Stops when the pool is open, or with the node.
		p, err := s.poolOf(s.rt.Ctx, d)
		s.placing.Lock()
		defer s.placing.Unlock()
		if err == nil && s.definition.CompareAndSwap(nil, &value) {
			s.place(p, d.PerKey && p == nil)
		}
	})
}
