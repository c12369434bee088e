package cli

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
)

// parseTime reads RFC 3339, and the variants that date, databases and Go print. It requires an offset
// or UTC, because a guess could mark the wrong runs.
func parseTime(s string) (time.Time, error) {
	form := regexp.MustCompile(`^([\d-]+)(?:T|\s+)([\d:.,]+)\s*(?:Z|UTC|GMT|([+-][\d:]+)(?: [A-Z]+)?)$`)
	if m := form.FindStringSubmatch(strings.ToUpper(base.Unquote(s))); m != nil {
		for _, clock := range []string{"15:04:05", "15:04"} {
			for _, offset := range []string{"", "-07:00", "-0700", "-07"} {
				if t, err := time.Parse(time.DateOnly+" "+clock+offset, m[1]+" "+m[2]+m[3]); err == nil {
					return t, nil
				}
			}
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time with a zone, such as 2026-01-31T02:00:00Z", s)
}
