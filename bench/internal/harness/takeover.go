package harness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// What is measured when a member goes. The victim is the one that leads the most shards, or see System.Elects.
const (
	TakeoverOwner = "takeover-owner" // SIGKILL until another process does the work of each shard that the victim led
	TakeoverLock  = "takeover-lock"  // SIGKILL until another process holds the lock that the victim held
	Handover      = "handover"       // the order to stop until another process does the work of each shard
	Restart       = "restart"        // start of the victim in its directory until it serves again
	Found         = "found"          // start of the first process until all serve
)

// departure is one member's end, by a kill or in order.
type departure struct {
	c      *cluster
	name   string // of elections and the lock, new for each departure
	victim int
	led    []int // shards of the victim
}

// works is within how long a leader does the work of its shards, or else they were being moved away when it was chosen.
const works = 10 * time.Second

// departure chooses the victim and has it do the work of its shards. errMoved: it has lost one of them.
func (c *cluster) departure(ctx context.Context, name string) (*departure, error) {
	leader, err := c.leaders(ctx, c.spec.Shards)
	if err != nil {
		return nil, err
	}
	led := make([][]int, len(c.members))
	d := &departure{c: c, name: name}
	for s, i := range leader[1:] {
		if led[i] = append(led[i], s+1); len(led[i]) > len(led[d.victim]) {
			d.victim = i
		}
	}
	d.led = led[d.victim]
	if other := slices.IndexFunc(led, func(shards []int) bool { return len(shards) == 0 }); c.system.Elects && other >= 0 {
		d.victim, d.led = other, shards(c.spec.Shards)
	}
	soon, cancel := context.WithTimeout(ctx, works)
	defer cancel()
	err = together(len(d.led), func(i int) error {
		_, err := c.members[d.victim].ask(soon, order{Do: doLead, Name: name, Shards: d.led[i : i+1]})
		return err
	})
	if err != nil && soon.Err() != nil && ctx.Err() == nil {
		return nil, errMoved
	}
	return d, err
}

// inheritance is that a member got what the victim had, or why it did not.
type inheritance struct {
	at  time.Time
	err error
}

// succession has all other members wait for one thing that the victim has.
func (d *departure) succession(ctx context.Context, o order) <-chan inheritance {
	got := make(chan inheritance, len(d.c.members))
	for i, m := range d.c.members {
		if i != d.victim {
			go func() { // stops when the member has it, or with ctx
				_, err := m.ask(ctx, o)
				got <- inheritance{time.Now(), err}
			}()
		}
	}
	return got
}

// last waits until each thing was got by one of the others, and returns how long after begun that was.
func (d *departure) last(begun time.Time, things []<-chan inheritance) (took time.Duration, err error) {
	for _, got := range things {
		var failed []error
		for len(failed) < len(d.c.members)-1 {
			i := <-got // each member answers, if only when ctx ends
			if i.err == nil {
				took, failed = max(took, i.at.Sub(begun)), nil
				break
			}
			failed = append(failed, i.err)
		}
		if err := errors.Join(failed...); err != nil {
			return 0, fmt.Errorf("no successor: %w", err)
		}
	}
	return took, nil
}

// queued is how long the others get to queue up for what the victim has.
const queued = 200 * time.Millisecond

// heirs are what the others wait for: the work of each shard and, where there are locks, one of those.
type heirs struct{ shards, locks []<-chan inheritance }

// prepare lets the victim take a lock, and the others wait for that and for its shards.
func (d *departure) prepare(ctx context.Context, kill bool) (h heirs, err error) {
	wait := queued
	if kill {
		wait += rand.N(d.c.spec.TTL / 3) // else the victim always dies just after its session began, and that has the longest to run
		lock := order{Do: doLock, Name: d.name + "/lock", Shards: d.led[:1]}
		switch _, err := d.c.members[d.victim].ask(ctx, lock); {
		case err == nil:
			h.locks = append(h.locks, d.succession(ctx, lock))
		case !errors.Is(err, errors.ErrUnsupported):
			return h, err
		}
	}
	for i := range d.led {
		h.shards = append(h.shards, d.succession(ctx, order{Do: doLead, Name: d.name, Shards: d.led[i : i+1]}))
	}
	if err := pause(ctx, wait); err != nil {
		return h, err
	}
	for _, got := range h.shards {
		if len(got) > 0 {
			return h, errMoved
		}
	}
	return h, nil
}

// errMoved says that a shard went to another member before its leader did.
var errMoved = errors.New("a shard was moved meanwhile")

// depart measures one departure and starts the victim again. Where shards are moved to balance them, it waits until that is done.
func (c *cluster) depart(ctx context.Context, r *results, name string, kill bool) error {
	ctx, cancel := context.WithTimeout(ctx, c.spec.TTL+2*slow)
	defer cancel()
	for try := 0; ; try++ {
		var h heirs
		d, err := c.departure(ctx, fmt.Sprintf("%s.%d", name, try))
		if err == nil {
			h, err = d.prepare(ctx, kill)
		}
		switch {
		case err == nil:
			return d.measure(ctx, r, h, kill)
		case !errors.Is(err, errMoved):
			return err
		}
	}
}

func (d *departure) measure(ctx context.Context, r *results, h heirs, kill bool) error {
	c, victim := d.c, d.c.members[d.victim]
	workload, begun := Handover, time.Now()
	if kill {
		workload = TakeoverOwner
		victim.kill()
	} else if _, err := victim.ask(ctx, order{Do: doShutdown}); err != nil {
		return err
	}
	took, err := d.last(begun, h.shards)
	if err != nil {
		return fmt.Errorf("%s: %w", workload, err)
	}
	r.took(c.system.Name, c.timing(workload), took)
	if len(h.locks) > 0 {
		if took, err = d.last(begun, h.locks); err != nil {
			return fmt.Errorf("%s: %w", TakeoverLock, err)
		}
		r.took(c.system.Name, c.timing(TakeoverLock), took)
	}
	victim.end()
	begun = time.Now()
	if err := c.start(ctx, d.victim, true); err != nil {
		return fmt.Errorf("%s: %w", Restart, err)
	}
	r.took(c.system.Name, c.timing(Restart), time.Since(begun))
	return nil
}

// timing is the case of a time that depends on the cluster's settings.
func (c *cluster) timing(workload string) Case {
	return Case{
		Workload: workload, Nodes: c.spec.Nodes, Shards: c.spec.Shards, TTLms: c.spec.TTL.Milliseconds(), ElectionMs: c.spec.Election.Milliseconds(),
	}
}
