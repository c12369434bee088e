package definitions

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// maxLenders is how many nodes are asked in one attempt.
const maxLenders = 8

// Borrow returns the answer of some node to a topic of Node.Ask, or nil if no node answers.
func Borrow(ctx context.Context, n *node.Node, topic string) []byte {
	members := slices.DeleteFunc(slices.Collect(n.Members()), func(m node.Member) bool { return m.State != node.MemberAlive })
	for _, i := range rand.Perm(len(members))[:min(len(members), maxLenders)] {
		attempt, cancel := context.WithTimeout(ctx, bridge.Allow(n, time.Second))
		known, err := n.Ask(attempt, members[i].ID, topic, nil)
		cancel()
		if err == nil {
			return append([]byte{}, known...)
		}
	}
	return nil
}
