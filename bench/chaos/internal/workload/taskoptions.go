package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/oarlock/oarlock/node/task"
)

// setPlacement sets the options of a placement without a pool.
func setPlacement(o *task.Options, p placement) {
	switch p {
	case perKey:
		o.PerKey = true
		o.Prepare = func(ctx context.Context, _ string) error {
			sleep(ctx, rand.N(time.Second))
			return ctx.Err()
		}
	case onDemand:
		o.OnDemand, o.IdleTimeout = true, time.Second
	}
}

// controlsOf returns the controls that keep a key's value. A fault can leave a key paused until a
// later change.
func controlsOf(set *task.Set[int]) []taskControl {
	pauseBriefly := func(ctx context.Context, key string) error {
		err := set.Pause(ctx, key)
		sleep(ctx, rand.N(200*time.Millisecond))
		return errors.Join(err, set.Resume(ctx, key))
	}
	return []taskControl{set.Restart, pauseBriefly}
}
