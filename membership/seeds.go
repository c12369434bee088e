package membership

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
)

// A Seed is the outcome of the latest attempt to contact one seed.
type Seed struct {
	// Entry is an entry of Config.Join or an address from Config.Discover. It is "Discover" if Err
	// is the result of calling Config.Discover.
	Entry string
	// Self reports whether the entry leads to this node's own address and to no other node.
	Self bool
	// Err is the error of the name lookup, or of the first address if no address answered. An
	// attempt that has not finished counts as an error until there is a first result.
	Err error
}

// seedResults holds the latest result for each entry of Config.Join and each of its addresses.
type seedResults struct {
	changed chan struct{} // signals new discovered addresses; nil without Config.Discover

	mu          sync.Mutex // guards the fields below
	lookups     map[string]seedLookup
	joins       map[string]error // by address
	discovered  []string         // the latest addresses from Config.Discover, sorted
	discoverErr error            // of the latest call
	answered    bool             // some call has returned addresses and no error
}

// A seedLookup is the result of resolving one entry of Config.Join. After an error, addrs is empty.
type seedLookup struct {
	addrs []string
	err   error
}

// Seeds returns the state of each entry of Config.Join, in order, and then of Config.Discover and
// its addresses. It never blocks on the network.
func (m *Membership) Seeds() []Seed {
	up, _ := m.table.peers()
	own := []string{m.Self().Addr, m.config.Transport.Addr()}
	m.seeds.mu.Lock()
	defer m.seeds.mu.Unlock()
	entries := m.seeds.entriesLocked(m.config.Join)
	all := make([]Seed, len(entries))
	for i, entry := range entries {
		all[i] = m.seeds.seedLocked(entry, own, up)
	}
	if err := m.seeds.discoverErr; err != nil {
		all = slices.Insert(all, len(m.config.Join), Seed{Entry: discoverEntry, Err: err})
	}
	return all
}

func (r *seedResults) seedLocked(entry string, own, up []string) Seed {
	lookup, ok := r.lookups[entry]
	if !ok {
		return Seed{Entry: entry, Err: errPending}
	}
	s := Seed{Entry: entry, Err: lookup.err}
	isOwn := func(addr string) bool { return slices.Contains(own, addr) }
	// The other address of localhost belongs to the other IP version, not to another node.
	isLocalhost := strings.HasPrefix(entry, "localhost:")
	if isOwn(entry) || isLocalhost && slices.ContainsFunc(lookup.addrs, isOwn) {
		return Seed{Entry: entry, Self: true}
	}
	for _, addr := range lookup.addrs {
		err, tried := r.joins[addr]
		switch {
		case isOwn(addr):
			continue
		case slices.Contains(up, addr), tried && err == nil:
			return Seed{Entry: entry}
		case !tried:
			err = errPending
		}
		if s.Err == nil || errors.Is(s.Err, errPending) {
			s.Err = err
		}
	}
	s.Self = s.Err == nil
	return s
}

// recordLookup records the addresses of an entry, and forgets the results for its former addresses.
func (r *seedResults) recordLookup(entry string, addrs []string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lookups == nil {
		r.lookups, r.joins = map[string]seedLookup{}, map[string]error{}
	}
	former := r.lookups[entry].addrs
	maps.DeleteFunc(r.joins, func(addr string, _ error) bool {
		return slices.Contains(former, addr) && !slices.Contains(addrs, addr)
	})
	r.lookups[entry] = seedLookup{addrs, err}
}

// recordJoin records the result of an exchange with an address that recordLookup has recorded.
func (r *seedResults) recordJoin(addr string, err error) {
	if err != nil {
		// memberlist returns a list, in which each error follows a placeholder address.
		if _, cause, ok := strings.Cut(err.Error(), unresolved+": "); ok {
			err = errors.New(strings.TrimSpace(cause))
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.joins[addr] = err
}

// untriedFirst moves the addresses without a result to the front, and returns their number.
func (r *seedResults) untriedFirst(addrs []string) (untried int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, addr := range addrs {
		if _, tried := r.joins[addr]; !tried {
			addrs[i], addrs[untried] = addrs[untried], addr
			untried++
		}
	}
	return untried
}
