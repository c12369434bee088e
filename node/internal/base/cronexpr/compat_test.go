package cronexpr_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	robfig "github.com/robfig/cron/v3"

	"github.com/oarlock/oarlock/node/internal/base/cronexpr"
)

// parseReleased is the parser of release 0.2.0. It returns nil unless text has valid fields.
func parseReleased(text string) *robfig.SpecSchedule {
	if strings.Contains(text, "TZ=") {
		return nil
	}
	const fields = robfig.SecondOptional | robfig.Minute | robfig.Hour | robfig.Dom | robfig.Month | robfig.Dow | robfig.Descriptor
	parsed, _ := robfig.NewParser(fields).Parse(strings.Join(strings.Fields(text), " "))
	s, ok := parsed.(*robfig.SpecSchedule)
	if !ok || min(s.Second, s.Minute, s.Hour, s.Dom, s.Month, s.Dow) == 0 || s.Next(time.Unix(0, 0).UTC()).IsZero() {
		return nil
	}
	return s
}

func wantSameTimes(t *testing.T, e *cronexpr.Expr, released *robfig.SpecSchedule, at time.Time) {
	t.Helper()
	for range 8 {
		got, want := e.Next(at), released.Next(at)
		if !got.Equal(want) && !want.IsZero() { // Release 0.2.0 searched only five years.
			t.Fatalf("%q after %v: got %v, want %v", e.Text, at, got, want)
		}
		at = got
	}
}

// randomField returns a field in the syntax of release 0.2.0.
func randomField(rng *rand.Rand, first, last int, names string) string {
	value := func(v int) string {
		if names != "" && rng.IntN(2) == 0 {
			return strings.Fields(names)[v-first]
		}
		return fmt.Sprintf("%0*d", rng.IntN(3), v)
	}
	var items []string
	for len(items) == 0 || rng.IntN(4) == 0 {
		low := first + rng.IntN(last-first+1)
		item := []string{"*", value(low), value(low) + "-" + value(low+rng.IntN(last-low+1))}[rng.IntN(3)]
		if rng.IntN(3) == 0 {
			item += fmt.Sprint("/", 1+rng.IntN(last-first+1))
		}
		items = append(items, item)
	}
	return strings.Join(items, ",")
}

// The well-formed expressions of release 0.2.0 are all accepted, and keep their due times.
func TestParse_KeepsReleasedMeaning(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	texts := []string{
		"@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly",
		"0 0 30 2 MON", "0 0 ? * * MON", "+5 1,,2, * * *",
	}
	for range 5000 {
		fields := []string{
			randomField(rng, 0, 59, ""), randomField(rng, 0, 59, ""), randomField(rng, 0, 23, ""), randomField(rng, 1, 31, ""),
			randomField(rng, 1, 12, "JAN feb Mar APR MAY JUN JUL AUG SEP OCT NOV DEC"),
			randomField(rng, 0, 6, "SUN mon Tue WED THU FRI SAT"),
		}
		if i := rng.IntN(8); i == 3 || i == 5 {
			fields[i] = "?"
		}
		texts = append(texts, strings.Join(fields[rng.IntN(2):], " "))
	}
	for _, text := range texts {
		e, err := cronexpr.Parse(text)
		released := parseReleased(text)
		if (err == nil) != (released != nil) {
			t.Fatalf("%q: got error %v, want valid = %v", text, err, released != nil)
		}
		if err == nil {
			zone := time.FixedZone("", (rng.IntN(96)-48)*900)
			wantSameTimes(t, e, released, time.Unix(rng.Int64N(1<<32), rng.Int64N(1e9)).In(zone))
		}
	}
}

// An accepted expression always has a next time, which is that of release 0.2.0. What that release
// accepted is refused only if it belongs to a kind that was misread.
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		"30 2 * * *", "*/5 1-3 ? JAN,mar 0", "0 0 22-2/2 L-3W * ? *", "0 0 1W * 5L,MON#2", "0 2 * * ? *", "0 9, 17 * * *", "@every 1w2d3h",
	} {
		f.Add(text, uint32(1806195600))
	}
	misread := regexp.MustCompile(`AWS dialect|starts a new field|step \d+ exceeds|[*?]-|ASCII`)
	f.Fuzz(func(t *testing.T, text string, unix uint32) {
		e, err := cronexpr.Parse(text)
		released := parseReleased(text)
		if err != nil && released != nil && !misread.MatchString(text+": "+err.Error()) {
			t.Fatalf("%q: got %v, but release 0.2.0 accepted the expression", text, err)
		}
		if err != nil || e.Interval >= time.Second {
			return
		}
		after := time.Unix(int64(unix), 0).UTC()
		if next := e.Next(after); !next.After(after) || !e.Next(next.Add(-1)).Equal(next) {
			t.Fatalf("%q after %v: got %v, want a stable later time", text, after, next)
		}
		if released != nil {
			wantSameTimes(t, e, released, after)
		}
	})
}
