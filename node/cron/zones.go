package cron

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/finding"
)

// With time.Local, one line of code means other due times on a machine with another time zone. The callers of
// only one zone then make attempts. It is the zone of the stored state, for as long as it has a caller. The
// other callers only confirm due times, and one of them continues from the cursor when that zone has none.

// localZone describes the UTC offsets of loc in January and July of a year, if loc is time.Local. Otherwise it
// returns "". The name of time.Local is no help, because it is usually "Local".
func localZone(loc *time.Location, year int) string {
	if loc != time.Local && loc.String() != "Local" {
		return ""
	}
	offsetIn := func(month time.Month) string {
		return time.Date(year, month, 1, 0, 0, 0, 0, time.UTC).In(loc).Format("UTC-07:00")
	}
	return strings.Join(slices.Compact([]string{offsetIn(time.January), offsetIn(time.July)}), " and ")
}

// inOtherZone reports whether a description and a zone are this node's schedule in another time.Local. Another
// expression means that a change of the schedule is rolled out.
func (r *runner) inOtherZone(description, zone string) bool {
	ours, _, _ := strings.Cut(r.clocks.schedule, " in ")
	theirs, _, _ := strings.Cut(description, " in ")
	return zone != "" && r.clocks.zone != "" && zone != r.clocks.zone && theirs == ours
}

// leftToOtherZone reports whether the attempts are left to callers in another zone.
func (r *runner) leftToOtherZone(snap snapshot) bool {
	for _, caller := range snap.clocks {
		if caller.Zone == snap.state.Zone && r.inOtherZone(caller.Schedule, caller.Zone) {
			return r.inOtherZone(snap.state.Schedule, snap.state.Zone)
		}
	}
	return false
}

// reportZones warns while the callers' zones differ.
func (r *runner) reportZones(callers map[string]reading) {
	names, differ := map[string][]string{}, false
	for _, caller := range callers {
		if other := r.inOtherZone(caller.Schedule, caller.Zone); other || caller.Zone == r.clocks.zone {
			names[caller.Zone] = append(names[caller.Zone], caller.Name)
			differ = differ || other
		}
	}
	if !differ {
		r.endWarning(finding.ScheduleZones)
		return
	}
	const effect, advice = "so only the nodes of one zone run it", "give the schedule a location from time.LoadLocation"
	zones := listGroups(names)
	if r.warn(finding.ScheduleZones, fmt.Sprintf("%s uses time.Local, which differs (%s), %s", r.title(), zones, effect), advice) {
		r.opts.Logger.Warn("cron schedule uses time.Local, which differs between nodes, "+effect+": "+advice, "zones", zones)
	}
}
