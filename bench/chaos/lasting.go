package main

import (
	"fmt"
	"strings"

	"github.com/oarlock/oarlock/bench/chaos/internal/check"
	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
)

// selectLasting returns the lasting fault with the given name, or nil if the name is empty.
func selectLasting(all []schedule.LastingFault, name string) (*schedule.LastingFault, error) {
	if name == "" {
		return nil, nil
	}
	var available []string
	for _, f := range all {
		if f.Name == name {
			return &f, nil
		}
		available = append(available, f.Name)
	}
	return nil, fmt.Errorf("-lasting: %q is not available: give one of %s", name, strings.Join(available, ", "))
}

// summarizeLasting describes the work that suffered most from a lasting fault.
func summarizeLasting(h history.Events) (facts []string) {
	for _, measured := range h.Of(history.Measured) {
		worst := map[string]check.Availability{}
		for _, a := range check.Availabilities(h, measured) {
			if w, ok := worst[a.Class]; ok {
				a.Percent, a.Gap, a.Outage = min(a.Percent, w.Percent), max(a.Gap, w.Gap), max(a.Outage, w.Outage)
			}
			worst[a.Class] = a
		}
		shard, partition, cron := worst[history.ShardWork], worst[history.PartitionWork], worst[history.ScheduleWork]
		facts = append(facts,
			fmt.Sprintf("During %s: worst shard %.1f%%, worst partition %.1f%%, longest gap of a schedule %.1fs",
				measured.Name, shard.Percent, partition.Percent, cron.Gap.Seconds()),
			fmt.Sprintf("Longest outage, including the time to adapt: shard %.1fs, partition %.1fs, schedule %.1fs",
				shard.Outage.Seconds(), partition.Outage.Seconds(), cron.Outage.Seconds()))
	}
	return facts
}
