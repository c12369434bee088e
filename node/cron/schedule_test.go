package cron_test

import (
	"errors"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

func zone(t testing.TB, name string) *time.Location {
	t.Helper()
	loc, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return loc
}

// Expressions give the documented times across daylight saving gaps and overlaps.
func TestParse_Next(t *testing.T) {
	const berlin = "Europe/Berlin"
	for name, c := range map[string]struct{ expr, zone, after, want string }{
		"Gap": {"30 2 * * *", berlin, "2027-03-27T12:00:00+01:00",
			"2027-03-28T03:00:00+02:00 2027-03-29T02:30:00+02:00"},
		"JustBeforeGap": {"30 2 * * *", berlin, "2027-03-28T01:59:59.999999999+01:00",
			"2027-03-28T03:00:00+02:00"},
		"Overlap": {"30 2 * * *", berlin, "2027-10-30T12:00:00+02:00",
			"2027-10-31T02:30:00+02:00 2027-11-01T02:30:00+01:00"},
		"FromRepeatedHour": {"30 2 * * *", berlin, "2027-10-31T02:10:00+01:00",
			"2027-11-01T02:30:00+01:00"},
		"SeveralInGap": {"0,30 2,3 * * *", berlin, "2027-03-28T00:00:00+01:00",
			"2027-03-28T03:00:00+02:00 2027-03-28T03:30:00+02:00"},
		"SeveralInOverlap": {"0,30 2,3 * * *", berlin, "2027-10-31T00:00:00+02:00",
			"2027-10-31T02:00:00+02:00 2027-10-31T02:30:00+02:00 2027-10-31T03:00:00+01:00"},
		"HourlyInGap": {"30 * * * *", berlin, "2027-03-28T01:00:00+01:00",
			"2027-03-28T01:30:00+01:00 2027-03-28T03:30:00+02:00"},
		"HourlyInOverlap": {"30 * * * *", berlin, "2027-10-31T02:00:00+02:00",
			"2027-10-31T02:30:00+02:00 2027-10-31T02:30:00+01:00 2027-10-31T03:30:00+01:00"},
		"GapEndsAtMidnight": {"30 23 * * *", "America/Nuuk", "2027-03-27T12:00:00-02:00",
			"2027-03-27T22:59:59-02:00 2027-03-28T23:30:00-01:00"},
		"DateDoesNotExist": {"30 2 * * *", "Pacific/Apia", "2011-12-29T12:00:00-10:00",
			"2011-12-31T02:30:00+14:00"},
		"LeapDay": {"0 0 29 2 *", berlin, "2037-01-01T00:00:00Z",
			"2040-02-29T00:00:00+01:00 2044-02-29T00:00:00+01:00"},
		"LastDayInGap": {"30 2 L * *", berlin, "2030-03-01T00:00:00Z", "2030-03-31T03:00:00+02:00"},
		"DecadesAway":  {"0 0 * 2 MON#5", berlin, "2072-03-01T00:00:00Z", "2112-02-29T00:00:00+01:00"},
		"Weekdays":     {"0 9 * * MON-FRI", "UTC", "2027-01-01T10:00:00Z", "2027-01-04T09:00:00Z"},
		"Seconds":      {"*/20 * * * * *", "UTC", "2027-01-01T00:00:00Z", "2027-01-01T00:00:20Z"},
		"Monthly":      {"@monthly", berlin, "2027-03-15T00:00:00Z", "2027-04-01T00:00:00+02:00"},
		"Every":        {"@every 15m", berlin, "2027-01-01T00:07:00Z", "2027-01-01T00:15:00Z 2027-01-01T00:30:00Z"},
	} {
		s, err := cron.Parse(c.expr, zone(t, c.zone))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		at, err := time.Parse(time.RFC3339, c.after)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		want := strings.Fields(c.want)
		for range want {
			at = s.Next(at)
			got = append(got, at.Format(time.RFC3339))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %q after %s (-want +got):\n%s", name, c.expr, c.after, diff)
		}
	}
}

// Daily is due exactly once on each date, at any time of day and in zones with unusual rules, and
// gives the same answer from any earlier instant.
func TestDaily_OncePerDate(t *testing.T) {
	for _, name := range []string{
		"Europe/Berlin", "America/New_York", "America/Santiago", "America/Havana", "America/Nuuk",
		"Australia/Lord_Howe", "Antarctica/Troll", "Africa/Casablanca", "Asia/Kathmandu",
	} {
		loc := zone(t, name)
		for _, hm := range [][2]int{{0, 0}, {0, 30}, {1, 30}, {2, 0}, {2, 15}, {3, 0}, {23, 30}} {
			s := cron.Daily(hm[0], hm[1], loc)
			at := time.Date(2040, 1, 1, 0, 0, 0, -1, loc)
			for day := range 370 {
				next := s.Next(at)
				want := time.Date(2040, 1, 1+day, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
				if next.Format(time.DateOnly) != want || !s.Next(next.Add(-1)).Equal(next) {
					t.Fatalf("%v after %v: got %v, want a stable time on %s", s, at, next, want)
				}
				at = next
			}
		}
	}
}

func TestParse_Invalid(t *testing.T) {
	for _, expr := range []string{
		"", "* * *", "61 * * * *", "0 0 30 2 *", ", * * * * *", "TZ=UTC", "CRON_TZ=UTC 0 0 * * *",
		"@every 1ms", "@every soon", "@sometimes",
	} {
		_, err := cron.Parse(expr, time.UTC)
		if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "expression") {
			t.Errorf("Parse(%q): got %v, want ErrInvalid naming the expression", expr, err)
		}
	}
}

// Parse never panics, and a schedule that it accepts moves forward.
func FuzzParse(f *testing.F) {
	f.Add("30 2 * * *", uint32(1806195600))
	f.Add("*/5 1-3 ? JAN,mar 0", uint32(0))
	f.Add("@every 90s", uint32(7))
	loc := zone(f, "Europe/Berlin")
	f.Fuzz(func(t *testing.T, expr string, unix uint32) {
		s, err := cron.Parse(expr, loc)
		if err != nil {
			return
		}
		after := time.Unix(int64(unix), 0)
		if next := s.Next(after); !next.IsZero() && !next.After(after) {
			t.Errorf("%q after %v: got %v, want a later time", expr, after, next)
		}
	})
}
