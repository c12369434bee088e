package backup

import (
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
)

// The tokens and revisions of a restored cluster continue from one number, the base. The base must
// exceed all that the old cluster and earlier restores have used, which no backup can know. So it
// is the date in nanoseconds, counted from the start of era 1. No shard uses a number every
// nanosecond, so a cluster's numbers stay behind the clock, and each restore starts above those of
// all earlier clusters.
const (
	// aheadMargin is how many numbers a cluster that is ahead of the clock is assumed to have used
	// since its backup, beyond one per nanosecond.
	aheadMargin = 1 << 33
	// maxSkew is how far the clock may be behind a backup's date. A restore waits that out.
	maxSkew = 10 * time.Second
	// minSpacing is how long a restore waits before it reads the clock, so that consecutive
	// restores are at least 10^8 numbers apart.
	minSpacing = 100 * time.Millisecond
	// oldBackup is the age beyond which a wrong clock is more likely than an old backup.
	oldBackup = 366 * 24 * time.Hour
)

// chooseBase returns the base for a restore of the given backups at the date now.
func chooseBase(now time.Time, from []*Info, o *RestoreOptions) (chosen uint64, warnings []string, err error) {
	clock := base.OnClock(now)
	chosen = max(clock, uint64(o.MinToken))
	for i, info := range from {
		var used uint64
		for _, c := range info.Copies {
			used = max(used, uint64(c.Token), uint64(c.Revision))
		}
		dates := fmt.Sprintf("this machine's clock shows %s, and backup %d was taken at %s",
			now.UTC().Format(time.RFC3339), i, info.Time.Format(time.RFC3339))
		switch then := base.OnClock(info.Time); {
		case now.Before(info.Time) && !o.IgnoreClock:
			return 0, nil, fmt.Errorf("%w: %s: new tokens come from the clock, so correct it, "+
				"or set IgnoreClock if the backup's date is the wrong one", base.ErrInvalid, dates)
		case now.Before(info.Time):
			if used+aheadMargin >= clock {
				// The time since the backup is unknown, so skip to the next era and more.
				chosen = max(chosen, used+2*uint64(fsm.FirstToken(1))+clock>>11)
			}
			warnings = append(warnings, dates+": if the cluster was restored before, check that the base exceeds that restore's tokens")
		case used >= then:
			// An earlier restore had a fast clock or a MinToken. Keep its lead over the clock.
			chosen = max(chosen, used+min(clock-then, base.MaxBase-aheadMargin)+aheadMargin)
		}
		if now.Sub(info.Time) > oldBackup {
			warnings = append(warnings, dates+": if the clock is ahead, correct it and restore again before starting the node")
		}
	}
	if chosen >= base.MaxBase {
		return 0, nil, fmt.Errorf("%w: new tokens would start at %d, too close to the largest token: check MinToken and this machine's clock, which shows %s",
			base.ErrInvalid, chosen, now.UTC().Format(time.RFC3339))
	}
	if chosen > clock {
		warnings = append(warnings, fmt.Sprintf("new tokens start ahead of this machine's clock, so they may repeat those of another restore: "+
			"if this data was restored before, and for every restore until %s, set MinToken above the largest token in use",
			now.Add(time.Duration(chosen-clock)).UTC().Format(time.RFC3339)))
	}
	return chosen, warnings, nil
}

// clockWait returns how long a restore waits before it reads the clock for the base.
func clockWait(now time.Time, from []*Info) time.Duration {
	var behind time.Duration
	for _, info := range from {
		if d := info.Time.Sub(now); d <= maxSkew {
			behind = max(behind, d)
		}
	}
	return behind + minSpacing
}

// BaseAfter returns the base for a recovery at the date now. It exceeds every number of a group that
// began at the given base and date, even if that base came from a clock that was ahead. The base of a
// bootstrapped group is zero.
func BaseAfter(now time.Time, earlier uint64, began time.Time) (uint64, error) {
	chosen := base.OnClock(now)
	if earlier != 0 {
		chosen = max(chosen, earlier+uint64(max(now.Sub(began), 0))+aheadMargin)
	}
	if chosen >= base.MaxBase {
		return 0, fmt.Errorf("%w: new tokens would start at %d, too close to the largest token: check this machine's clock, which shows %s",
			base.ErrInvalid, chosen, now.UTC().Format(time.RFC3339))
	}
	return chosen, nil
}
