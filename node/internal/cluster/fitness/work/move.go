package work

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// A move is what a node gives up for one comparison.
type move struct {
	began     time.Time
	failedFor time.Duration // how long the followed keys had failed here
	proof     time.Duration // how long a run must last, judging by those that failed here
	followed  []uint64      // the keys whose fate decides
	load      load
	refused   assign.Units // the part of load that has yet to leave
}

// newMove gives up the failing units. If each of them also has lasting runs, it risks only one.
func newMove(e evidence) move {
	m := move{began: e.now}
	leaving := e.freeToMove()
	if len(leaving) == 0 {
		leaving = e.worstUnit()
	}
	for _, k := range leaving[:min(len(leaving), maxFollowed)] {
		m.followed = append(m.followed, k.id)
		m.proof = max(m.proof, k.streak.proof())
		m.failedFor = max(m.failedFor, e.now.Sub(k.streak.since))
	}
	m.refuse(e)
	return m
}

// refuse gives up the units that fail now, but no more in all than an undo can name.
func (m *move) refuse(e evidence) {
	units, room := map[uint64]bool{}, maxUnits-len(m.load.units)
	for _, k := range slices.Concat(e.keys.filter(among(m.followed)), e.freeToMove()) {
		switch {
		case !k.fails() || units[k.unit]:
		case m.load.has(k.unit):
			units[k.unit] = true
		case room > 0:
			units[k.unit] = true
			room--
		}
	}
	m.load = m.load.with(e.keys.filter(func(k key) bool { return units[k.unit] }))
	m.refused = assign.UnitsOf(slices.Collect(maps.Keys(units))...)
}

// A load is work that has left the node. It is immutable.
type load struct {
	units []uint64 // at most maxUnits
	keys  int
}

func (l load) has(unit uint64) bool { return slices.Contains(l.units, unit) }

// with adds the keys whose units are new.
func (l load) with(leaving keys) load {
	added := leaving.filter(func(k key) bool { return !l.has(k.unit) })
	units := slices.Concat(l.units, slices.Sorted(maps.Keys(added.perUnit())))
	return load{units: units[:min(len(units), maxUnits)], keys: l.keys + len(added)}
}

// freeToMove returns the failing keys whose move stops no lasting run, in a stable order.
func (e evidence) freeToMove() keys {
	free := e.keys.filter(func(k key) bool { return k.fails() && e.lasting[k.unit] == 0 })
	slices.SortFunc(free, func(a, b key) int { return cmp.Compare(a.id, b.id) })
	return free
}

// worstUnit returns the failing keys of the unit in which they outnumber the lasting runs the most.
func (e evidence) worstUnit() keys {
	failed := e.keys.filter(key.fails)
	counts := failed.perUnit()
	gain := func(k key) int { return counts[k.unit] - e.lasting[k.unit] }
	unit := slices.MaxFunc(failed, func(a, b key) int { return cmp.Or(gain(a)-gain(b), cmp.Compare(a.unit, b.unit)) }).unit
	return failed.filter(func(k key) bool { return k.unit == unit })
}
