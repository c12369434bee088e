package backup

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
)

var date = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func backupAt(at time.Time, token uint64) []*Info {
	return []*Info{{Header: Header{Time: at}, Copies: []*Section{{Copy: Copy{Token: fsm.Token(token)}}}}}
}

// The base exceeds what the old cluster can have used at a million numbers a second, and rises with
// every later restore, also if some clock is wrong.
func TestChooseBase(t *testing.T) {
	const day, perDay = 24 * time.Hour, 86_400_000_000
	future := date.AddDate(20, 0, 0)
	for _, c := range []struct {
		name     string
		taken    time.Time
		token    uint64
		now      time.Time
		options  RestoreOptions
		warnings int
	}{
		{name: "first restore", taken: date, token: 1000, now: date.Add(day)},
		{name: "restored cluster", taken: date, token: base.OnClock(date.Add(-day)) + perDay, now: date.Add(day)},
		{name: "cluster that was restored with a fast clock", taken: date, token: base.OnClock(future), now: date.Add(day), warnings: 1},
		{name: "backup with a date in the future", taken: future, token: base.OnClock(future), now: date, options: RestoreOptions{IgnoreClock: true}, warnings: 2},
		{name: "machines without a date", taken: time.Unix(1, 0), token: 1000, now: time.Unix(86_401, 0)},
		{name: "fast clock", taken: date, token: 1000, now: future, warnings: 1},
	} {
		from := backupAt(c.taken, c.token)
		first, warnings, err := chooseBase(c.now, from, &c.options)
		second, _, _ := chooseBase(c.now.Add(time.Hour), from, &c.options)
		if err != nil || first <= c.token+perDay || fsm.Token(first).Era() == 0 || second < first+1e9 || len(warnings) != c.warnings {
			t.Errorf("%s: got %d, then %d, warnings %q, error %v; want rising bases far above %d", c.name, first, second, warnings, err, c.token)
		}
	}
	if got, _, err := chooseBase(date, backupAt(date, 1), &RestoreOptions{MinToken: 1 << 62}); got != 1<<62 {
		t.Errorf("MinToken 2^62: got %d, %v", got, err)
	}
}

// A wrong date on a backup of a restored cluster does not put the base ahead of a correct clock,
// where the next restore would fall below it.
func TestChooseBase_BackupWithWrongDate(t *testing.T) {
	const day = 24 * time.Hour
	from := backupAt(date.Add(day), base.OnClock(date.Add(-day)))
	first, _, err1 := chooseBase(date, from, &RestoreOptions{IgnoreClock: true})
	second, _, err2 := chooseBase(date.Add(2*day), from, &RestoreOptions{})
	if err := errors.Join(err1, err2); err != nil || first < base.OnClock(date) || second <= first {
		t.Errorf("got the bases %d and then %d, error %v; want them to rise from %d", first, second, err, base.OnClock(date))
	}
}

// The clock does not order restores whose base is ahead of it, so the report must ask for MinToken.
func TestChooseBase_WarnsAheadOfClock(t *testing.T) {
	ahead := base.OnClock(date.AddDate(1, 0, 0))
	for name, c := range map[string]struct{ used, minToken uint64 }{
		"cluster that is ahead":  {used: ahead},
		"MinToken that is ahead": {used: 1000, minToken: ahead},
	} {
		_, warnings, err := chooseBase(date, backupAt(date, c.used), &RestoreOptions{MinToken: fsm.Token(c.minToken)})
		if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "MinToken") || !strings.Contains(warnings[0], "2031-01-01") {
			t.Errorf("%s: got warnings %q, error %v; want one that asks for MinToken until 2031-01-01", name, warnings, err)
		}
	}
}

// A clock that cannot give a safe base is an error.
func TestChooseBase_Refuses(t *testing.T) {
	for name, c := range map[string]struct {
		now     time.Time
		token   uint64
		options RestoreOptions
	}{
		"slow clock":       {now: date.Add(-time.Hour)},
		"year 9999":        {now: date.AddDate(7969, 0, 0)},
		"largest MinToken": {now: date, options: RestoreOptions{MinToken: math.MaxUint64}},
		"largest token":    {now: date.AddDate(200, 0, 0), token: math.MaxInt64},
	} {
		if got, _, err := chooseBase(c.now, backupAt(date, c.token), &c.options); !errors.Is(err, base.ErrInvalid) {
			t.Errorf("%s: got %d, %v, want ErrInvalid", name, got, err)
		}
	}
	if got := clockWait(date.Add(-time.Second), backupAt(date, 1)); got <= time.Second || got > maxSkew {
		t.Errorf("wait for a clock that is 1 s behind: got %v, want slightly more", got)
	}
}

// Each shard comes from the copy with the highest term, and within it the highest index. A shard
// that no backup has needs the operator's consent.
func TestReport_ChooseCopies(t *testing.T) {
	file := func(copies ...Copy) *Info {
		info := &Info{Header: Header{Shards: 3}}
		for _, c := range copies {
			info.Copies = append(info.Copies, &Section{Copy: c})
		}
		return info
	}
	backups := []*Info{
		file(Copy{Shard: 1, Term: 2, Index: 90}, Copy{Shard: 2, Term: 4, Index: 8}),
		file(Copy{Shard: 1, Term: 3, Index: 10}, Copy{Shard: 2, Term: 4, Index: 7}),
	}
	if err := (&Report{Backups: backups}).chooseCopies(false); !errors.Is(err, base.ErrInvalid) {
		t.Errorf("missing shard: got %v, want ErrInvalid", err)
	}
	r := &Report{Backups: backups}
	if err := r.chooseCopies(true); err != nil || len(r.Warnings) != 1 {
		t.Fatalf("got %v and warnings %q, want one warning", err, r.Warnings)
	}
	for i, want := range []int{1, 0, -1} {
		if got := r.Shards[i].From; got != want {
			t.Errorf("shard %d: got backup %d, want %d", i+1, got, want)
		}
	}
}
