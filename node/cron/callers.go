package cron

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
)

// A callersReport warns of callers that keep declaring different things under one name, as two services might.
// It follows the watch of the callers' records, because a runner takes no step during a long run.
type callersReport struct {
	r *runner

	// Only the goroutine of the watch uses these fields.
	current snapshot
	listing snapshot // replaces current when the listing is complete

	mu    sync.Mutex  // guards the fields below
	text  string      // describes the difference, or is empty
	since time.Time   // when the difference began
	timer *time.Timer // begins the warning
}

// observe takes an event of the watch. Run itself reports a record that cannot be decoded.
func (c *callersReport) observe(e node.Event) {
	key := strings.TrimPrefix(e.Record.Key, c.r.store.prefix)
	id, isCaller := strings.CutPrefix(key, clockKey)
	switch {
	case e.Type == node.EventSynced:
		c.current = c.listing
		c.listing = snapshot{}
	case !isCaller:
		return
	case e.Listed:
		_ = c.listing.add(key, e.Record)
		return
	case e.Type == node.EventDelete:
		delete(c.current.clocks, id)
	default:
		_ = c.current.add(key, e.Record)
	}
	c.set(c.r.describeDifference(c.current.clocks))
}

// set records the current difference. The empty text ends the warning.
func (c *callersReport) set(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case text == c.text:
		return
	case text == "":
		c.timer.Stop()
	case c.text == "":
		c.since = time.Now()
		c.timer = time.AfterFunc(base.RolloutTime, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.publishLocked()
		})
	}
	c.text = text
	c.publishLocked()
}

func (c *callersReport) publishLocked() {
	switch {
	case time.Since(c.since) < base.RolloutTime:
	case c.text == "":
		c.r.endWarning(finding.ScheduleDiffers)
	default:
		c.r.warn(finding.ScheduleDiffers, c.text, "finish the rollout, or give each its own name")
	}
}

// describeDifference returns a warning that names each schedule and scope with its nodes, or "" if all callers agree.
func (r *runner) describeDifference(callers map[string]reading) string {
	nodes := map[string][]string{} // by what they declare
	for _, caller := range callers {
		if r.inOtherZone(caller.Schedule, caller.Zone) { // reportZones names this caller.
			continue
		}
		declared := strings.TrimSpace(fmt.Sprintf("%q %s", caller.Schedule, caller.Scope))
		nodes[declared] = append(nodes[declared], caller.Name)
	}
	if len(nodes) < 2 {
		return ""
	}
	return fmt.Sprintf("%s differs between nodes (%s), and each run goes to only one of them", r.title(), listGroups(nodes))
}

// listGroups returns a text such as "a on node-0, node-2; b on node-1".
func listGroups(nodes map[string][]string) string {
	var groups []string
	for _, label := range slices.Sorted(maps.Keys(nodes)) {
		slices.Sort(nodes[label])
		groups = append(groups, label+" on "+strings.Join(nodes[label], ", "))
	}
	return strings.Join(groups, "; ")
}
