package keyspace

import "strings"

// IsAlarmScan reports whether a range of keys lies within one bucket of the alarm index or of the
// markers. Every release reads such a range before it starts an alarm. Exports and summaries read
// wider ranges.
func IsAlarmScan(from, to string) bool {
	name, isEntity := strings.CutPrefix(from, Entities)
	class, rest := split(name)
	bucket, _, hasBucket := strings.Cut(rest, "/")
	hasAlarms := isEntity && (class == "w" || class == "m")
	return hasAlarms && hasBucket && strings.HasPrefix(to, strings.TrimSuffix(from, rest)+bucket)
}
