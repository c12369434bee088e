package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// Measurements of a member's departure. The victim is the member that leads the most shards, except
// as System.Elects describes.
const (
	TakeoverOwner      = "takeover-owner"       // from SIGKILL until other processes work on all its shards
	TakeoverLock       = "takeover-lock"        // from SIGKILL until another process holds its lock, whose log it did not lead
	TakeoverLockLeader = "takeover-lock-leader" // the same if it led that log
	TakeoverSilent     = "takeover-silent"      // from SIGSTOP until other processes work on all its shards
	Handover           = "handover"             // from the order to stop until others work on all its shards
	Restart            = "restart"              // from its restart until it serves again
	Found              = "found"                // from the start of the first process until all serve
)

// A fault is the way in which a member departs.
type fault int

const (
	graceful     fault = iota
	killed             // its ports close
	killedLeader       // the same, but it leads its lock's log in every system
	frozen             // its connections stay open and silent, as when its machine is lost
)

// departure is the kill, freeze or graceful shutdown of one member.
type departure struct {
	c      *cluster
	name   string // of elections and the lock, new for each departure
	victim int
	led    []int // shards of the victim
	locked int   // the shard of its lock
}

// works is how soon a leader must start the work of its shards. If it does not, the shards were
// moving away when it was chosen.
const works = 10 * time.Second

// departure chooses the victim and makes it work on its shards. It returns errMoved if the victim
// has lost one of them.
func (c *cluster) departure(ctx context.Context, name string, how fault) (*departure, error) {
	leader, err := c.leaders(ctx, c.spec.Shards)
	if err != nil {
		return nil, err
	}
	led := make([][]int, len(c.members))
	d := &departure{c: c, name: name}
	for s, i := range leader[1:] {
		led[i] = append(led[i], s+1)
		if len(led[i]) > len(led[d.victim]) {
			d.victim = i
		}
	}
	d.led = led[d.victim]
	if other := slices.IndexFunc(led, func(shards []int) bool { return len(shards) == 0 }); c.system.Elects && other >= 0 && how != killedLeader {
		d.victim, d.led = other, shards(c.spec.Shards)
	}
	d.locked = d.led[0]
	if how == killed {
		d.locked = 1 + slices.IndexFunc(leader[1:], func(i int) bool { return i != d.victim })
	}
	soon, cancel := context.WithTimeout(ctx, works)
	defer cancel()
	err = proc.Together(len(d.led), func(i int) error {
		_, err := c.members[d.victim].ask(soon, order{Do: doLead, Name: name, Shards: d.led[i : i+1]})
		return err
	})
	if err != nil && soon.Err() != nil && ctx.Err() == nil {
		return nil, errMoved
	}
	if err == nil && d.locked == 0 { // The victim leads all shards until the system has rebalanced them.
		return nil, cmp.Or(Sleep(ctx, queued), errMoved)
	}
	return d, err
}

// inheritance records when a member acquired something that the victim held, or why it failed to.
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

// last waits until other members have acquired all the things, and returns the time from begun to
// the last acquisition.
func (d *departure) last(begun time.Time, things []<-chan inheritance) (took time.Duration, err error) {
	for _, got := range things {
		var failed []error
		for len(failed) < len(d.c.members)-1 {
			i := <-got // every member answers, at the latest when ctx ends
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

// heirs are the pending takeovers: the work of each shard and, if the system has locks, one lock.
type heirs struct{ shards, locks []<-chan inheritance }

// prepare lets the victim take a lock, and the others wait for that and for its shards.
func (d *departure) prepare(ctx context.Context, how fault) (h heirs, err error) {
	wait := queued
	if how != graceful {
		wait += rand.N(d.c.spec.TTL / 3) // otherwise the fault always hits a fresh session, the worst case
	}
	if how == killed || how == killedLeader {
		lock := order{Do: doLock, Name: d.name + "/lock", Shards: []int{d.locked}}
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
	if err := Sleep(ctx, wait); err != nil {
		return h, err
	}
	for _, got := range h.shards {
		if len(got) > 0 {
			return h, errMoved
		}
	}
	return h, nil
}

// errMoved means that a shard moved to another member before its leader departed.
var errMoved = errors.New("a shard was moved meanwhile")

// depart measures one departure and restarts the victim. If the system rebalances shards, depart
// waits until that has finished.
func (c *cluster) depart(ctx context.Context, r *results, name string, how fault) error {
	ctx, cancel := context.WithTimeout(ctx, c.spec.TTL+2*slow)
	defer cancel()
	for try := 0; ; try++ {
		var h heirs
		d, err := c.departure(ctx, fmt.Sprintf("%s.%d", name, try), how)
		if err == nil {
			h, err = d.prepare(ctx, how)
		}
		switch {
		case err == nil:
			return d.measure(ctx, r, h, how)
		case !errors.Is(err, errMoved):
			return err
		}
	}
}

func (d *departure) measure(ctx context.Context, r *results, h heirs, how fault) error {
	c, victim := d.c, d.c.members[d.victim]
	workload, begun := Handover, time.Now()
	var err error
	switch how {
	case killed, killedLeader:
		workload = TakeoverOwner
		victim.Kill()
	case frozen:
		workload, err = TakeoverSilent, freeze(victim)
		defer victim.Kill()
	case graceful:
		_, err = victim.ask(ctx, order{Do: doShutdown})
	}
	if err != nil {
		return err
	}
	took, err := d.last(begun, h.shards)
	if err != nil {
		return fmt.Errorf("%s: %w", workload, err)
	}
	lock := TakeoverLockLeader
	if how != killedLeader {
		lock = TakeoverLock
		r.took(c.system.Name, c.spec.timing(workload), took)
	}
	if len(h.locks) > 0 {
		took, err = d.last(begun, h.locks)
		if err != nil {
			return fmt.Errorf("%s: %w", lock, err)
		}
		r.took(c.system.Name, c.spec.timing(lock), took)
	}
	if how == frozen {
		victim.Kill()
	}
	victim.end()
	begun = time.Now()
	if err := c.start(ctx, d.victim, true); err != nil {
		return fmt.Errorf("%s: %w", Restart, err)
	}
	r.took(c.system.Name, c.spec.timing(Restart), time.Since(begun))
	return nil
}

// timing returns the Case for a duration that depends on the cluster's settings.
func (s Spec) timing(workload string) Case {
	return Case{
		Workload: workload, Nodes: s.Nodes, Shards: s.Shards,
		TTLms: s.TTL.Milliseconds(), ElectionMs: s.Election.Milliseconds(), SyncDelayUs: s.SyncDelay.Microseconds(),
	}
}
