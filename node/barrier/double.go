package barrier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

const maxParties = 1000

// Double waits until parties callers, 1 to 1,000, have arrived, calls fn, and then waits until fn
// has returned nil for all of them. Each caller's fn gets a different rank from 0 to parties-1, in
// the order of arrival. Further callers wait for the next round, so a name can be reused.
//
// A caller that gives up or dies before the round starts is no longer counted once its session
// has ended. If a caller fails, panics, gives up or dies before its fn has finished, the others'
// contexts are cancelled and their calls return ErrBroken.
//
// Nil means that every fn of the round returned nil. Double also returns the error of fn,
// node.ErrConflict if an earlier caller expects a different number of parties, and node.ErrLost if
// this caller lost its session. In that case the round may have succeeded for the others.
func Double(ctx context.Context, n *node.Node, name string, parties int, fn func(ctx context.Context, rank int) error) error {
	s, err := newSpace(n, "double", name)
	if parties < 1 || parties > maxParties {
		err = errors.Join(err, invalid("parties", parties, "use 1 to 1000"))
	}
	if fn == nil {
		err = errors.Join(err, invalid("fn", nil, "pass a function"))
	}
	if err == nil {
		err = s.inSession(ctx, func(ctx context.Context, s space, token node.Token) error {
			p := &party{
				space: s, key: fmt.Sprint(uint64(token)), parties: parties,
				started: make(chan int, 1),
			}
			return p.run(ctx, fn)
		})
	}
	return describe("double barrier", name, err)
}

// A party is one call of Double. It has one ephemeral record, so nothing outlives a round.
//
// The oldest party starts a round by listing the members in its own record. A party follows the
// records from before it arrives, so all members see the same events and reach the same verdict.
type party struct {
	space   space
	key     string
	parties int
	started chan int // receives the rank when the round starts

	// These fields belong to the goroutine that follows the records.
	arrived, proposed bool
	unfinished        map[string]string // node names by key; nil until the round starts
}

func (p *party) run(ctx context.Context, fn func(context.Context, int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var verdict error
	decided := make(chan struct{})
	go func() { // stops when the round is decided or run returns
		defer close(decided)
		verdict = p.space.await(ctx, func(records map[string]record) (bool, error) {
			return p.check(ctx, records)
		})
		cancel(verdict)
	}()
	defer func() {
		cancel(nil)
		<-decided
	}()

	var err error
	select {
	case rank := <-p.started:
		err = base.UsableError(fn(ctx, rank))
	case <-decided:
		return verdict
	}
	if err != nil && ctx.Err() == nil {
		return err
	}
	if ctx.Err() == nil {
		err := p.space.put(ctx, p.key, record{Parties: p.parties, Done: true}, true)
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
	<-decided
	return verdict
}

// check advances the party after a change, and reports whether the round has succeeded.
func (p *party) check(ctx context.Context, records map[string]record) (bool, error) {
	if !p.arrived {
		p.arrived = true
		return false, p.space.put(ctx, p.key, record{Parties: p.parties}, true)
	}
	if p.unfinished == nil && !p.enter(records) {
		return false, p.propose(ctx, records)
	}
	for key, name := range p.unfinished {
		switch r, alive := records[key]; {
		case !alive:
			return false, fmt.Errorf("%w: a participant on node %q did not finish", ErrBroken, name)
		case r.Done:
			delete(p.unfinished, key)
		}
	}
	return len(p.unfinished) == 0, nil
}

// enter looks for a round that includes this party, and lets fn start if there is one.
func (p *party) enter(records map[string]record) bool {
	for _, r := range records {
		if rank := slices.Index(r.Round, p.key); rank >= 0 {
			p.unfinished = map[string]string{}
			for _, key := range r.Round {
				p.unfinished[key] = cmp.Or(records[key].Node, "unknown")
			}
			p.started <- rank
			return true
		}
	}
	return false
}

// propose starts a round if this party is the oldest and enough others have arrived. Members of an
// earlier round are older, so the new round waits until they have left.
func (p *party) propose(ctx context.Context, records map[string]record) error {
	own, ok := records[p.key]
	if !ok || p.proposed {
		return nil
	}
	oldest := true
	for _, r := range records {
		if r.created >= own.created {
			continue
		}
		oldest = false
		if r.Parties != p.parties && !r.Done {
			return fmt.Errorf("%w: node %q expects %d parties, not %d", node.ErrConflict, r.Node, r.Parties, p.parties)
		}
	}
	if !oldest {
		return nil
	}
	queue := slices.SortedFunc(maps.Keys(records), func(a, b string) int {
		return cmp.Compare(records[a].created, records[b].created)
	})
	queue = slices.DeleteFunc(queue, func(key string) bool { return records[key].Parties != p.parties })
	if len(queue) < p.parties {
		return nil
	}
	p.proposed = true
	return p.space.put(ctx, p.key, record{Parties: p.parties, Round: queue[:p.parties]}, true)
}
