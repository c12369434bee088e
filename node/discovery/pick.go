package discovery

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// avoidFor is how long Pick avoids an instance after a failure to connect. It is the default
// session TTL, after which a dead instance is usually delisted.
const avoidFor = 5 * time.Second

// ErrNoInstances means that the list is empty. Nothing was sent.
var ErrNoInstances = errors.New("no instances")

// Pick chooses an instance for one call, or fails with ErrNoInstances. It draws two instances at
// random, in proportion to their weights, and returns the one with fewer calls in flight per
// weight. It uses other zones only if this node's zone has no reachable instance.
//
// Call done when the call is over. Pass false if no connection could be made: the instance is
// then avoided for 5 s, unless all instances are. Only the first call of done counts.
func (l *List) Pick() (instance Instance, done func(reachable bool), err error) {
	return l.pick(nil)
}

// pick is Pick without the addresses in exclude.
func (l *List) pick(exclude []string) (Instance, func(reachable bool), error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.pool
	if len(exclude) > 0 {
		p = newPool(l.table, l.zone, exclude)
	} else if p == nil || p.expired() {
		p = newPool(l.table, l.zone, nil)
		l.pool = p
	}
	if len(p.endpoints) == 0 {
		return Instance{}, nil, fmt.Errorf("service %q: %w", l.name, ErrNoInstances)
	}

	e := p.choose()
	e.inFlight++
	finished := false
	return *e.instance, func(reachable bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if finished {
			return
		}
		finished = true
		e.inFlight--
		if !reachable {
			e.avoidUntil, l.pool = time.Now().Add(avoidFor), nil
		}
	}, nil
}

// A pool is the best class of a table's endpoints. From best to worst, the classes are: in the own
// zone, in another zone, and avoided.
type pool struct {
	endpoints []*endpoint
	sums      []int     // sums[i] is the total weight of endpoints[:i+1]
	expires   time.Time // when the first avoided endpoint may be used again; zero if none
}

func newPool(t *table, zone string, exclude []string) *pool {
	const ownZone, otherZone, avoided = 0, 1, 2
	p := &pool{endpoints: make([]*endpoint, 0, len(t.visible)), sums: make([]int, 0, len(t.visible))}
	now, best, total := time.Now(), avoided, 0
	for _, e := range t.visible {
		if slices.Contains(exclude, e.addr) {
			continue
		}
		class := ownZone
		if e.avoidUntil.After(now) {
			class = avoided
			if p.expires.IsZero() || e.avoidUntil.Before(p.expires) {
				p.expires = e.avoidUntil
			}
		} else if zone != "" && e.instance.Zone != zone {
			class = otherZone
		}
		if class < best {
			best, total, p.endpoints, p.sums = class, 0, p.endpoints[:0], p.sums[:0]
		}
		if class == best {
			total += e.instance.Weight
			p.endpoints, p.sums = append(p.endpoints, e), append(p.sums, total)
		}
	}
	return p
}

func (p *pool) expired() bool { return !p.expires.IsZero() && !time.Now().Before(p.expires) }

// choose returns the less busy of two different endpoints. A tie goes to the first draw, so idle
// endpoints get calls in proportion to their weights.
func (p *pool) choose() *endpoint {
	if len(p.endpoints) == 1 {
		return p.endpoints[0]
	}
	total := p.sums[len(p.sums)-1]
	first := p.at(rand.N(total))
	a := p.endpoints[first]
	weight := a.instance.Weight

	point := rand.N(total - weight)
	if point >= p.sums[first]-weight {
		point += weight // Skip the range of the first draw.
	}
	b := p.endpoints[p.at(point)]
	if b.inFlight*weight < a.inFlight*b.instance.Weight {
		return b
	}
	return a
}

// at returns the index of the endpoint whose range of weight contains point.
func (p *pool) at(point int) int {
	i, _ := slices.BinarySearch(p.sums, point+1)
	return i
}
