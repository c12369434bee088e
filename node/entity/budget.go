package entity

import (
	"sync"

	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
)

// Deliveries count toward the limits of package call, and a backlog can supply any number of them. These
// budgets keep a part of those limits for calls. A delivery costs 1, and 1 more for each bytesPerCost.
const (
	outgoingBudget = 16_000 // of a node
	incomingBudget = 8_000  // of a kind on a node
	bytesPerCost   = 6 << 10
)

// A budget limits the deliveries in progress. No destination may use more than is left for the others, so
// destinations that do not answer cannot exhaust the budget.
type budget struct {
	mu    sync.Mutex // guards the fields below
	total int
	used  map[kindShard]int
}

// take admits a delivery to a shard until release is called, or returns errBehindOthers.
func (b *budget) take(q *pb.Request, shard, limit int) (release func(), _ error) {
	to := kindShard{kind: q.Messages[0].Kind, shard: shard, retry: q.Messages[0].Failures > 0}
	cost := 1 + q.SizeVT()/bytesPerCost
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used[to] > limit-b.total-cost {
		return nil, errBehindOthers
	}
	b.addLocked(to, cost)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.addLocked(to, -cost)
	}, nil
}

func (b *budget) addLocked(to kindShard, cost int) {
	if b.used == nil {
		b.used = map[kindShard]int{}
	}
	b.total += cost
	b.used[to] += cost
}
