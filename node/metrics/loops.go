package metrics

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

func loopKeys(v local, emit emitFunc) {
	for name, l := range v.loops {
		emit(float64(l.Done.Load()), printable.Quote(name), "done")
		emit(float64(l.Failed.Load()), printable.Quote(name), "failed")
	}
}

// byLoop returns a gauge with a series for each loop of which the node has a shard or partition. Each node reports
// its own holds, so a scrape reads no record.
func byLoop(name, help string, value func(loops.Progress) float64) statusFamily {
	return statusFamily{gauge(name, help, "loop"), func(v local, emit emitFunc) {
		for name, l := range v.loops {
			if slowest, ok := l.Slowest(); ok {
				emit(value(slowest), printable.Quote(name))
			}
		}
	}}
}

func finishedRound(p loops.Progress) float64 { return float64(max(p.Finished.Unix(), 0)) }

func lateSeconds(p loops.Progress) float64 { return max(time.Since(p.Deadline).Seconds(), 0) }
