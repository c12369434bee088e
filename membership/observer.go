package membership

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// emptyExchange is a full exchange that lists no members. A node of any release answers with
	// its own members, and learns nothing.
	emptyExchange = "\x06\x81\xa5Nodes\x00" // msgPushPull, {"Nodes": 0}
	// pullHeadStart is how long an observer waits for one address before it also tries the next.
	pullHeadStart = 100 * time.Millisecond
	// A seed that may lead to another cluster gets at least these times to accept and then to answer.
	minConnectGrace = 400 * time.Millisecond
	minAnswerGrace  = 1500 * time.Millisecond
	// firstPullPause doubles up to syncInterval. The first node that answers may have just started,
	// and know few members.
	firstPullPause = 250 * time.Millisecond
)

// observeLoop copies the member list from one node after another, until ctx ends. It replaces
// memberlist and both loops of a member.
func (m *Membership) observeLoop(ctx context.Context) {
	sought := sync.OnceFunc(func() { close(m.seedsTried) })
	answered := map[string]int{} // the last round in which each address answered
	for round, pause := 1, firstPullPause; ; round, pause = round+1, min(2*pause, syncInterval) {
		entries, complete := m.currentSeeds()
		seeds := m.resolve(ctx, entries, new(atomic.Bool))
		addrs := slices.Compact(slices.Sorted(slices.Values(append(m.servers(), seeds...))))
		rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
		slices.SortStableFunc(addrs, func(a, b string) int { return cmp.Compare(answered[a], answered[b]) })
		if len(answered) > maxMembers {
			clear(answered)
		}
		if first := m.pullAny(ctx, addrs[:min(len(addrs), maxTargets)]); first != nil {
			answered[first.addr] = round
			m.table.adopt(m.pullUnlisted(ctx, first, seeds))
		} else {
			pause = min(pause, aloneInterval)
		}
		if complete {
			sought()
		}
		m.table.prune(time.Now())
		select {
		case <-time.After(pause):
		case <-m.seeds.changed:
		case <-ctx.Done():
			return
		}
	}
}

// servers returns the addresses of the live members that are not clients. An observer may be unable
// to reach the clients, which can be many.
func (m *Membership) servers() (addrs []string) {
	for _, x := range m.Members() {
		if x.State == Alive && !x.NoReplicas && x.ID != m.config.Self.ID {
			addrs = append(addrs, x.Addr)
		}
	}
	return addrs
}

// A pulled list is one node's opinion of the members.
type pulled struct {
	streamMessage
	addr string
	took time.Duration
}

// pull returns nil if the address does not answer.
func (m *Membership) pull(ctx context.Context, addr string) *pulled {
	began := time.Now()
	list, err := m.gossip.transport.pull(ctx, addr)
	if ctx.Err() == nil {
		m.seeds.recordJoin(addr, err)
	}
	if err != nil {
		return nil
	}
	return &pulled{list, addr, time.Since(began)}
}

// pullAny returns the list of the first address that answers, or nil.
func (m *Membership) pullAny(ctx context.Context, addrs []string) *pulled {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first atomic.Pointer[pulled]
	var wg sync.WaitGroup
	for _, addr := range addrs {
		if ctx.Err() != nil {
			break
		}
		done := make(chan struct{})
		wg.Go(func() { // Stops with the answer, at its timeout, or when another address answers.
			defer close(done)
			if list := m.pull(ctx, addr); list != nil && first.CompareAndSwap(nil, list) {
				cancel()
			}
		})
		select {
		case <-done:
		case <-time.After(pullHeadStart):
		}
	}
	wg.Wait()
	return first.Load()
}

// pullUnlisted fetches the member lists of the seeds that first does not show as running, and adds
// them to first. Such a seed may lead to another cluster. More often it is dead, so its timeout is
// only a few times as long as the first pull took.
func (m *Membership) pullUnlisted(ctx context.Context, first *pulled, seeds []string) streamMessage {
	listed := map[string]bool{first.addr: true}
	for i, meta := range first.records {
		if rec, err := decodeRecord(meta); err == nil && !first.down[i] {
			listed[rec.Addr] = true
		}
	}
	seeds = slices.DeleteFunc(seeds, func(addr string) bool { return listed[addr] })
	lists := make([]*pulled, min(len(seeds), maxTargets))
	var wg sync.WaitGroup
	for i := range lists {
		wg.Go(func() { lists[i] = m.pullWithin(ctx, seeds[i], 3*first.took) }) // Stops with the answer or its grace.
	}
	wg.Wait()
	all := first.streamMessage
	for _, list := range lists {
		if list != nil {
			all.records, all.down = append(all.records, list.records...), append(all.down, list.down...)
		}
	}
	return all
}

// pullWithin is pull with a limit for the connection, and another for the answer.
func (m *Membership) pullWithin(ctx context.Context, addr string, grace time.Duration) *pulled {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	limit := time.AfterFunc(max(minConnectGrace, grace), cancel)
	defer limit.Stop()
	// The transport's Dial includes the handshake, but net.Dialer reports the connection to this trace.
	return m.pull(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		if err == nil {
			limit.Reset(max(minAnswerGrace, grace))
		}
	}}), addr)
}

// adopt makes another node's opinion of the members this table's own. A member that the list omits
// counts as failed, and keeps its address.
func (t *table) adopt(list streamMessage) {
	up := map[string]bool{}
	for i, meta := range list.records {
		rec, err := decodeRecord(meta)
		if err != nil || t.validateAlive(rec.ID, meta) != nil {
			continue
		}
		if _, known := t.addr(rec.ID); !known || !list.down[i] {
			t.onAlive(rec.ID, meta)
		}
		up[rec.ID] = up[rec.ID] || !list.down[i]
	}
	self := t.selfRecord().ID
	for _, m := range t.members() {
		if !up[m.ID] && m.ID != self {
			t.onDown(m.ID)
			t.onProbeFailed(m.ID)
		}
	}
}
