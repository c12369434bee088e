package nodetest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/oarlock/oarlock/node"
)

// Kinds of operations on a record.
const (
	opPut = iota
	opSwap
	opDelete
	opGet
)

// A record is one operation on a key and its outcome.
type record struct {
	kind     int
	old      node.Revision // what opSwap expected
	value    string        // written or read
	found    bool          // by opGet
	rev      node.Revision // of the change, or of the record that was read
	conflict bool          // opSwap changed nothing
	unknown  bool          // it may have happened or not
}

// A cell is a key's state in the model. Revision zero in a present cell means that the revision is
// unknown, because no client has seen it.
type cell struct {
	present bool
	value   string
	rev     node.Revision
}

// maxSteps bounds a check, which retains a few hundred bytes per step.
const maxSteps = 1 << 20

// recordModel models one key as a register with revisions. It counts its steps and accepts
// everything after maxSteps, so that a check always ends.
func recordModel(steps *int) porcupine.Model {
	m := porcupine.NondeterministicModel{
		Init: func() []any { return []any{cell{}} },
		Step: func(s, in, _ any) []any {
			*steps++
			if *steps > maxSteps {
				return []any{s}
			}
			return stepRecord(s.(cell), in.(record))
		},
		Equal: func(a, b any) bool { return a == b },
	}
	return m.ToModel()
}

// linearizable checks the history of a key. A write with an unknown outcome may have happened at
// any time or never, so each doubles the work. Such writes are first omitted if their value was
// never read. If the rest is linearizable, so is the whole history, because they may never have
// happened. Otherwise only a swap can have observed one of them.
func linearizable(ops []porcupine.Operation) (ok, decided bool) {
	read, missing := map[string]bool{}, false
	for _, op := range ops {
		if r := op.Input.(record); r.kind == opGet {
			read[r.value], missing = true, missing || !r.found
		}
	}
	likely := slices.DeleteFunc(slices.Clone(ops), func(op porcupine.Operation) bool {
		r := op.Input.(record)
		if r.kind == opDelete {
			return r.unknown && !missing
		}
		return r.unknown && !read[r.value]
	})
	swapped := slices.ContainsFunc(likely, func(op porcupine.Operation) bool { return op.Input.(record).kind == opSwap })
	steps := 0
	ok = porcupine.CheckOperations(recordModel(&steps), likely)
	if steps > maxSteps || ok || !swapped {
		return ok, steps <= maxSteps
	}
	steps = 0
	ok = porcupine.CheckOperations(recordModel(&steps), ops)
	return ok, steps <= maxSteps
}

// stepRecord returns the states that can result from applying r to c. An empty result means that r
// cannot have had its outcome in state c.
func stepRecord(c cell, r record) []any {
	switch r.kind {
	case opGet:
		return stepGet(c, r)
	case opSwap:
		return stepSwap(c, r)
	case opDelete:
		return []any{cell{}}
	default:
		return []any{cell{present: true, value: r.value, rev: r.rev}}
	}
}

func stepGet(c cell, r record) []any {
	switch {
	case r.found != c.present, r.found && r.value != c.value, r.found && c.rev != 0 && r.rev != c.rev:
		return nil
	case r.found:
		c.rev = r.rev // known from here on
	}
	return []any{c}
}

func stepSwap(c cell, r record) []any {
	matches := c.present && c.rev == r.old || !c.present && r.old == 0
	revisionUnknown := c.present && c.rev == 0
	may := matches || revisionUnknown && r.old != 0
	swapped := cell{present: true, value: r.value, rev: r.rev}
	switch {
	case r.unknown && matches:
		return []any{swapped}
	case r.unknown && may:
		return []any{swapped, c}
	case r.unknown:
		return []any{c}
	case r.conflict && matches:
		return nil
	case r.conflict:
		return []any{c}
	case may:
		return []any{swapped}
	}
	return nil
}

// A grant is the start or the end of a hold.
type grant struct {
	token node.Token
	end   bool
	maybe bool // it may have ended before, or by other means
}

// A mutex is a lock in the model.
type mutex struct {
	holder node.Token // 0: free
	high   node.Token
}

// lockModel is one lock: granted when free, with rising tokens, and freed by its holder.
func lockModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return mutex{} },
		Step: func(s, in, _ any) (bool, any) {
			m, g := s.(mutex), in.(grant)
			switch {
			case !g.end:
				return m.holder == 0 && g.token > m.high, mutex{g.token, g.token}
			case m.holder == g.token:
				return true, mutex{0, m.high}
			default:
				return g.maybe || m.high >= g.token, m
			}
		},
		Equal: func(a, b any) bool { return a == b },
	}
}

func lockName(shard int, name string) string { return fmt.Sprintf("lock %q in shard %d", name, shard) }

// describe lists the last operations of a history.
func describe(ops []porcupine.Operation) string {
	var b strings.Builder
	for _, op := range ops[max(0, len(ops)-20):] {
		end := "…"
		if op.Return < endless {
			end = time.Duration(op.Return).String()
		}
		fmt.Fprintf(&b, "\n\t[%v %s] %+v", time.Duration(op.Call), end, op.Input)
	}
	return b.String()
}
