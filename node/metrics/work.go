package metrics

import (
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// maxWorkNames limits the pools and task sets that have series of their own. Those that first fail
// later share the empty name.
const maxWorkNames = 50

// failedWork counts the failures of one kind and name of work.
type failedWork struct {
	kind, name string
	failing    int
	total      uint64
}

func failedWorkOf(n *node.Node) (all []failedWork) {
	for _, s := range bridge.Of(n).Runtime.Failures.Summaries() {
		all = append(all, failedWork{string(s.Kind), s.Name, s.Failing, s.Total})
	}
	return all
}

// byWork returns a family with a series for each kind and name of work that has ever failed.
func byWork[T int | uint64](f family, value func(failedWork) T) statusFamily {
	return statusFamily{f, func(v local, emit emitFunc) {
		sums := map[[2]string]T{{"own", ""}: 0} // The metric exists on a healthy node too.
		for i, w := range v.failures {
			labels := [2]string{w.kind, ""}
			if i < maxWorkNames && w.name != "" {
				labels[1] = printable.Quote(w.name)
			}
			sums[labels] += value(w)
		}
		for labels, sum := range sums {
			emit(float64(sum), labels[:]...)
		}
	}}
}
