package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/check"
	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/timeline"
)

const (
	timelineFile    = "timeline.html"
	historyFile     = "history.jsonl"
	shownViolations = 5 // for each checker
)

// report checks the history, prints the results and writes the timeline to dir. After a violation
// it also writes the history there. It returns exitPassed or exitViolation.
func report(out *log.Logger, h history.Events, faults []string, title, dir string) (status int, err error) {
	results, facts := check.All(h), summarize(h, faults)
	out.Printf("\n%s\n\n", strings.Join(facts, "\n"))
	for _, r := range results {
		if len(r.Violations) == 0 {
			out.Printf("ok    %-18s %d checked", r.Name, r.Checked)
			continue
		}
		status = exitViolation
		out.Printf("FAIL  %-18s %d checked, %d violated", r.Name, r.Checked, len(r.Violations))
		for _, v := range r.Violations[:min(len(r.Violations), shownViolations)] {
			out.Printf("      %.1fs: %s", v.At.Seconds(), v.Text)
		}
	}
	out.Print()
	write := func(what, name string, content func(io.Writer) error) {
		path := filepath.Join(dir, name)
		if writeErr := writeFile(path, content); writeErr != nil {
			err = errors.Join(err, writeErr)
		} else {
			out.Printf("%s: %s", what, path)
		}
	}
	write("Timeline", timelineFile, func(w io.Writer) error { return timeline.Write(w, title, facts, h, results) })
	if status == exitViolation {
		write("History", historyFile, func(w io.Writer) error {
			lines := json.NewEncoder(w)
			for _, e := range h {
				if err := lines.Encode(e); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return status, err
}

// summarize describes what the run covered, in one line for each topic. It counts the named faults,
// or those that occurred if there are no names.
func summarize(h history.Events, faults []string) []string {
	injected := map[string]int{}
	for _, e := range h.Of(history.Fault) {
		injected[e.Name]++
	}
	if faults == nil {
		faults = slices.Sorted(maps.Keys(injected))
	}
	var counts []string
	for _, name := range faults {
		counts = append(counts, fmt.Sprint(injected[name], " ", name))
	}
	outcomes := map[history.Outcome]int{}
	for _, e := range h.Of(history.Get, history.Put, history.Swap, history.Guarded, history.Acquire, history.Job, history.Request, history.Call) {
		outcomes[e.Outcome]++
	}
	facts := []string{
		"Faults: " + strings.Join(counts, ", "),
		fmt.Sprintf("Calls: %d answered, %d failed, %d with an unknown outcome",
			outcomes[history.OK]+outcomes[history.Conflict], outcomes[history.Failed], outcomes[history.Unknown]),
		fmt.Sprintf("Process starts: %d. Snapshots received: %d", len(h.Of(history.Started)), len(h.Of(history.Snapshot))),
	}
	var waits []time.Duration
	for _, e := range h.Of(history.Recovery) {
		waits = append(waits, e.End-e.Start)
	}
	slices.Sort(waits)
	if len(waits) > 0 {
		facts = append(facts, fmt.Sprintf("Recovery of all workloads: median %.1fs, longest %.1fs",
			waits[len(waits)/2].Seconds(), waits[len(waits)-1].Seconds()))
	}
	rejections := check.Rejections(h)
	for _, name := range faults {
		var sum check.Rejection
		for _, r := range rejections {
			if r.Fault.Name == name {
				sum.Fault, sum.WorstShard = r.Fault, max(sum.WorstShard, r.WorstShard)
				sum.Elections, sum.OwnerChanges = sum.Elections+r.Elections, sum.OwnerChanges+r.OwnerChanges
			}
		}
		if sum.Fault != nil {
			facts = append(facts, fmt.Sprintf("During %s: elections %d, changes of owner %d, most elections of one shard in one fault %d",
				name, sum.Elections, sum.OwnerChanges, sum.WorstShard))
		}
	}
	return append(facts, summarizeLasting(h)...)
}

func writeFile(path string, content func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	return errors.Join(content(w), w.Flush(), f.Close())
}
