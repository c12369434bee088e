package pool

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/oarlock/oarlock/node"
)

const (
	maxWeight       = 1000
	defaultInterval = 5 * time.Second
	defaultDeadBand = 0.15
	defaultMoveCost = 30
	// payback is the time within which a move must save as much load as it costs.
	payback = time.Minute
)

// OwnOptions configures [Pool.Own]. Nil means the defaults. The worker's zone is Config.Zone.
type OwnOptions struct {
	// Weight is this worker's share of the partitions and of the load, relative to the other
	// workers: 1 to 1000. Zero means 1.
	Weight int
	// Max is the most partitions that this worker runs at once. Zero means no limit. If the limits
	// of all workers add up to less than the pool's size, the remaining partitions do not run, and
	// [Pool.Plan] reports them.
	Max int
	// RestartWait keeps this worker's partitions for it after Node.Shutdown, for 1 s to 1 h. If it
	// restarts in the same directory within that time, nothing moves. Meanwhile the partitions do
	// not run, and their requests wait for up to Config.RequestTimeout. Zero hands them over at
	// once. A worker that crashes, or whose context ends, is never waited for.
	RestartWait time.Duration
	// Load, if set, balances by the load that [Partition.AddLoad] records. The value of the worker
	// that leads the planner applies, so set the same value on all workers.
	Load *LoadOptions
}

// LoadOptions configures balancing by load. The zero value selects the defaults.
type LoadOptions struct {
	// Interval is how often the planner asks the workers for their load, 100 ms to 1 h. Zero means
	// 5 s. The planner uses a moving average over about three intervals.
	Interval time.Duration
	// DeadBand is the fraction by which a worker's load may exceed its share before partitions are
	// moved away, up to 10. Zero means 0.15.
	DeadBand float64
	// MoveCost is the price of moving a partition, in the unit of [Partition.AddLoad]. A move is
	// made only if it takes more than that off a busy worker within a minute. Zero means 30, which
	// suits a unit of one request.
	MoveCost float64
}

func (o OwnOptions) validate() error {
	var errs []error
	check := func(ok bool, field string, value any, advice string) {
		if !ok {
			errs = append(errs, fmt.Errorf("%w: OwnOptions.%s = %v: give %s", node.ErrInvalid, field, value, advice))
		}
	}
	within := func(d, least time.Duration) bool { return d == 0 || d >= least && d <= time.Hour }
	check(o.Weight >= 0 && o.Weight <= maxWeight, "Weight", o.Weight, "1 to 1000")
	check(o.Max >= 0 && o.Max <= MaxPartitions, "Max", o.Max, fmt.Sprintf("1 to %d, or zero for no limit", MaxPartitions))
	check(within(o.RestartWait, time.Second), "RestartWait", o.RestartWait, "1s to 1h, or zero")
	if l := o.Load; l != nil {
		check(within(l.Interval, 100*time.Millisecond), "Load.Interval", l.Interval, "100ms to 1h")
		check(l.DeadBand >= 0 && l.DeadBand <= 10, "Load.DeadBand", l.DeadBand, "a fraction such as 0.15")
		check(l.MoveCost >= 0 && l.MoveCost <= math.MaxFloat64, "Load.MoveCost", l.MoveCost, "a positive number")
	}
	return errors.Join(errs...)
}

func (o OwnOptions) withDefaults() OwnOptions {
	o.Weight = cmp.Or(o.Weight, 1)
	if l := o.Load; l != nil {
		o.Load = &LoadOptions{
			Interval: cmp.Or(l.Interval, defaultInterval),
			DeadBand: cmp.Or(l.DeadBand, defaultDeadBand),
			MoveCost: cmp.Or(l.MoveCost, defaultMoveCost),
		}
	}
	return o
}
