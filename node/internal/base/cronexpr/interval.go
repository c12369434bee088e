package cronexpr

import (
	"errors"
	"math"
	"strings"
	"time"
)

// parseInterval reads a Go duration, which may begin with weeks and days, as in "1w2d12h". Spaces
// may follow a unit.
func parseInterval(text string) (time.Duration, error) {
	var total time.Duration
	valid := true
	add := func(text string, factor time.Duration) {
		d, err := time.ParseDuration(text)
		valid = valid && err == nil && d >= 0 && d <= (math.MaxInt64-total)/factor
		total += d * factor
	}
	// cutUnit adds a leading number of a unit that time.ParseDuration lacks, and returns the rest.
	cutUnit := func(text, unit string, hours time.Duration) string {
		number, rest, found := strings.Cut(text, unit)
		if !found || strings.Trim(number, "0123456789.") != "" {
			return text
		}
		add(number+"h", hours)
		return rest
	}
	for word := range strings.FieldsSeq(text) {
		if rest := cutUnit(cutUnit(word, "w", 7*24), "d", 24); rest != "" {
			add(rest, 1)
		}
	}
	if !valid || total < time.Second {
		return 0, errors.New("use a duration of at least 1s in the units w, d, h, m and s, such as 90m or 1d12h; " +
			"for months and years, use @monthly, @yearly or five fields")
	}
	return total, nil
}
