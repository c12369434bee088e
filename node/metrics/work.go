package metrics

import (
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
)

// failedWork counts the failures of one kind and name of work.
type failedWork struct {
	kind, name string
	failing    int
	total      uint64
}

func failedWorkOf(n *node.Node) (all []failedWork) {
	for _, s := range bridge.Of(n).Runtime.Failures.Summaries() {
		if s.Kind == base.WorkLead { // The name of an election may contain a key, as that of a lock does.
			s.Name = ""
		}
		all = append(all, failedWork{string(s.Kind), s.Name, s.Failing, s.Total})
	}
	return all
}

// byWork returns a family with a series for each kind and name of work that has ever failed.
func byWork[T int | uint64](f family, value func(failedWork) T) statusFamily {
	return statusFamily{f, func(v local, emit emitFunc) {
		emitWork(emit, v.failures, func(w failedWork) (string, string, T) { return w.kind, w.name, value(w) })
	}}
}

// bySet returns a family with a series for each kind and name of work that the node runs.
func bySet(f family, value func(work.Summary) int) statusFamily {
	return statusFamily{f, func(v local, emit emitFunc) {
		emitWork(emit, v.sets, func(s work.Summary) (string, string, int) { return string(s.Set.Kind), s.Set.Name, value(s) })
	}}
}

func awaited(s work.Summary) int {
	if s.Awaited {
		return 1
	}
	return 0
}

func emitWork[W any, T int | uint64](emit emitFunc, all []W, describe func(W) (kind, name string, value T)) {
	sums := map[[2]string]T{{"own", ""}: 0} // The metric exists on a node without such work too.
	names := map[string]int{}               // by kind
	for _, w := range all {
		kind, name, value := describe(w)
		labels := [2]string{kind, ""}
		names[kind]++
		if names[kind] <= base.MaxWorkNames && name != "" {
			labels[1] = printable.Quote(name)
		}
		sums[labels] += value
	}
	for labels, sum := range sums {
		emit(float64(sum), labels[:]...)
	}
}
