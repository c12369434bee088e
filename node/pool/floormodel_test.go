//go:build integration

package pool

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
)

// This file searches all interleavings of the steps of slot.acquire for one key, with one worker for
// each of three sizes. Worker i has the size 1<<i. Each step is one entry or read of the key's shard. A
// recovery returns the shard to an earlier copy, and the holders in that copy may keep their locks.

const modelSizes = 3

type modelLock uint8

const (
	lockFree      modelLock = iota
	lockHeld                // by the worker of that size
	lockAbandoned           // its worker has given it up, and a recovery has brought it back
)

type modelStep uint8

const (
	stepUnprepared modelStep = iota
	stepRaised               // has yet to list the older locks
	stepPrepared
	stepLocked
	stepRunning
)

type modelWorker struct {
	step  modelStep
	floor floor
	older [modelSizes]bool
}

type modelShard struct {
	floor floor
	locks [modelSizes]modelLock
}

type floorModel struct {
	shard, saved modelShard
	revision     node.Revision
	workers      [modelSizes]modelWorker
}

// A modelMove offers a step that is possible if its condition holds.
type modelMove func(name string, possible bool, apply func(*floorModel))

func (m *floorModel) storeFloor(size int) {
	m.revision++
	m.shard.floor = floor{size, m.revision}
}

// endLock also marks the copy, because a worker never resumes a hold that has ended.
func (m *floorModel) endLock(i int) {
	m.shard.locks[i] = lockFree
	if m.saved.locks[i] == lockHeld {
		m.saved.locks[i] = lockAbandoned
	}
}

func (m *floorModel) giveUp(i int) {
	if m.shard.locks[i] == lockHeld {
		m.endLock(i)
	}
	m.workers[i].step = stepPrepared
}

// passesCheck is step 4. The broken rules hide a part of the stored floor from the real check.
func (m *floorModel) passesCheck(i int, broken string) bool {
	stored := m.shard.floor
	prepared := &preparation{floor: m.workers[i].floor}
	if i == 0 || broken == "CompareRecord" {
		prepared = nil
	}
	switch broken {
	case "CompareSize":
		stored.size = min(stored.size, 1<<i)
	case "CompareRevision":
		stored.revision = m.workers[i].floor.revision
	}
	return stored.check(1<<i, prepared) == nil
}

func (m *floorModel) workerMoves(i int, broken string, move modelMove) {
	w, size := m.workers[i], 1<<i
	// Another worker of this size, with other keys, raises the same floor.
	move("floor is raised", i > 0 && m.shard.floor.size < size, func(m *floorModel) { m.storeFloor(size) })
	move("finds the floor raised", w.step == stepUnprepared && m.shard.floor.size == size, func(m *floorModel) {
		m.workers[i] = modelWorker{step: stepRaised, floor: m.shard.floor}
	})
	move("lists the older locks", w.step == stepRaised, func(m *floorModel) {
		m.workers[i].step = stepPrepared
		for older := range i {
			m.workers[i].older[older] = m.shard.locks[older] != lockFree && broken != "AwaitAncestors"
		}
	})
	move("locks", w.step == stepPrepared && m.shard.locks[i] == lockFree, func(m *floorModel) {
		m.shard.locks[i] = lockHeld
		m.workers[i].step = stepLocked
	})
	older := slices.Index(w.older[:], true)
	move("passes an older lock", w.step == stepLocked && older >= 0 && m.shard.locks[older] == lockFree, func(m *floorModel) {
		m.workers[i].older[older] = false
	})
	move("runs", w.step == stepLocked && older < 0 && m.passesCheck(i, broken), func(m *floorModel) {
		m.workers[i].step = stepRunning
	})
	move("gives up", w.step >= stepLocked, func(m *floorModel) { m.giveUp(i) })
	move("starts again", i > 0 && w.step == stepPrepared, func(m *floorModel) { m.workers[i] = modelWorker{} })
	move("lock expires", m.shard.locks[i] != lockFree, func(m *floorModel) { m.endLock(i) })
}

func (m *floorModel) moves(broken string, moveOf func(actor string) modelMove) {
	for i := range m.workers {
		m.workerMoves(i, broken, moveOf(fmt.Sprint("size ", 1<<i)))
	}
	move := moveOf("shard")
	move("is copied", true, func(m *floorModel) { m.saved = m.shard })
	move("is recovered", true, func(m *floorModel) {
		m.shard = m.saved
		if m.shard.floor.size > 0 {
			m.storeFloor(m.shard.floor.size)
		}
	})
}

// normalize drops what no step can tell apart. A revision never returns, so a worker's revision is either
// the stored revision or outdated.
func (m *floorModel) normalize() {
	const outdated, current = 0, 1
	for i := range m.workers {
		known := &m.workers[i].floor
		if known.size > 0 && known.revision == m.shard.floor.revision && m.shard.floor.size > 0 {
			known.revision = current
		} else {
			known.revision = outdated
		}
	}
	m.shard.floor.revision = min(m.shard.floor.revision, current)
	m.saved.floor.revision = outdated
	m.revision = current
}

func (m *floorModel) holders() (count int) {
	for i, w := range m.workers {
		if w.step == stepRunning && m.shard.locks[i] == lockHeld {
			count++
		}
	}
	return count
}

// searchFloorModel returns the shortest trace to two holders, or "", and the number of states.
func searchFloorModel(broken string) (trace string, states int) {
	type visit struct {
		state floorModel
		from  int
		step  string
	}
	var start floorModel
	start.workers[0].step = stepPrepared // The initial size needs no preparation.
	visits, seen := []visit{{state: start}}, map[floorModel]bool{start: true}
	var next floorModel
	for i := 0; i < len(visits); i++ {
		m := visits[i].state
		if m.holders() > 1 {
			var steps []string
			for ; i > 0; i = visits[i].from {
				steps = append(steps, visits[i].step)
			}
			slices.Reverse(steps)
			return strings.Join(steps, ", "), len(seen)
		}
		m.moves(broken, func(actor string) modelMove {
			return func(name string, possible bool, apply func(*floorModel)) {
				if !possible {
					return
				}
				next = m
				apply(&next)
				next.normalize()
				if !seen[next] {
					seen[next] = true
					visits = append(visits, visit{next, i, actor + ": " + name})
				}
			}
		})
	}
	return "", len(seen)
}

// The floor keeps the holders of a key apart through any number of recoveries, and each rule is necessary.
func TestFloorModel(t *testing.T) {
	trace, states := searchFloorModel("")
	if trace != "" {
		t.Errorf("two holders after: %s", trace)
	}
	t.Log(states, "states")
	for _, rule := range []string{"AwaitAncestors", "CompareSize", "CompareRecord", "CompareRevision"} {
		trace, _ := searchFloorModel(rule)
		if trace == "" {
			t.Errorf("without the rule %s: got no second holder", rule)
		}
		t.Logf("without the rule %s: %s", rule, trace)
	}
}
