package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	maxCell  = 60 // characters of a value in a table
	maxNotes = 10 // lines of a list of problems or warnings
)

// count returns a number with its noun, such as "1 shard" or "2 shards".
func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

func clusterLabel(name, id string) safe {
	if name == "" {
		return show(id)
	}
	return text("%v (%v)", name, id)
}

// span rounds a duration to its two largest units.
func span(d time.Duration) string {
	switch s := int(d.Seconds()); {
	case s < 60:
		return fmt.Sprintf("%ds", s)
	case s < 3600:
		return fmt.Sprintf("%dm%02ds", s/60, s%60)
	case s < 86400:
		return fmt.Sprintf("%dh%02dm", s/3600, s%3600/60)
	default:
		return fmt.Sprintf("%dd%02dh", s/86400, s%86400/3600)
	}
}

// date formats a time as the flags accept it.
func date(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

func size(bytes int64) string {
	if bytes < 1024 {
		return fmt.Sprintf("%d B", bytes)
	}
	value, unit := float64(bytes)/1024, 0
	for ; value >= 1024; unit++ {
		value /= 1024
	}
	return fmt.Sprintf("%.1f %ciB", value, "KMGTPE"[unit])
}

// orNone hides a zero in a table.
func orNone[T comparable](v T) any {
	var zero T
	if v == zero {
		return ""
	}
	return v
}

// clip shortens a value for a table. Names are never clipped, because people copy them.
func clip(v any) safe {
	s := []rune(string(show(v)))
	if len(s) > maxCell {
		return safe(s[:maxCell-3]) + "..."
	}
	return safe(s)
}

// join shows each item and separates them by commas.
func join[T any](items []T) safe {
	shown := make([]string, len(items))
	for i, v := range items {
		shown[i] = string(show(v))
	}
	return safe(strings.Join(shown, ", "))
}

// joinSome is like join for the first few items.
func joinSome[T any](items []T, limit int) safe {
	if len(items) > limit {
		return text("%v and %v more", join(items[:limit]), len(items)-limit)
	}
	return join(items)
}

func tags(m map[string]string) safe {
	var pairs []safe
	for _, k := range slices.Sorted(maps.Keys(m)) {
		pairs = append(pairs, text("%v=%v", k, m[k]))
	}
	return join(pairs)
}

// notes prints a titled list, unless it is empty.
func notes[T any](s *stream, title string, lines []T) {
	if len(lines) == 0 {
		return
	}
	s.line("\n%v:", title)
	for _, l := range lines[:min(len(lines), maxNotes)] {
		s.line("  - %v", l)
	}
	if more := len(lines) - maxNotes; more > 0 {
		s.line("  and %v more; --json prints them all", more)
	}
}
