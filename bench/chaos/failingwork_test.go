//go:build integration

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
)

func (v *virtualCluster) failWork(i int, on bool) { v.members[i].client.FailWork.Store(on) }

// The recovery check fails if a node does not get its work back. Here the node is never repaired.
func TestChecks_FindWorkThatDoesNotReturn(t *testing.T) {
	t.Parallel()
	h := runLasting(t, 3, 1, 1, []func(*workload.Client){workload.Steady, readRecord}, func(s *schedule.Schedule, v *virtualCluster) {
		fault := schedule.FailingWork(v.failWork)
		fault.Heal, fault.ReturnWithin = nil, time.Second
		s.Lasting, s.Duration, s.RecoverWithin = &fault, time.Second, 30*time.Second
	})
	if got, want := fmt.Sprint(violations(h)), "works on 0 of 16 partitions"; !strings.Contains(got, want) {
		t.Errorf("got %s, want %q", got, want)
	}
}

// Beside a node whose work fails, a trial may stop a shard briefly. Ten shards are measured for 100 s.
func TestChecks_FailingWork(t *testing.T) {
	for name, c := range map[string]struct {
		stopped int
		gap     time.Duration
		want    string
	}{
		"Trials":        {3, 10 * time.Second, ""},
		"TooManyTrials": {4, 10 * time.Second, "availability"},
		"LongTrial":     {1, 16 * time.Second, "availability"},
	} {
		h := history.Events{{Kind: history.Measured, Name: history.FailingWork, End: 100 * time.Second}}
		for shard := range 10 {
			for at := time.Duration(0); at < 100*time.Second; at += time.Second {
				if shard >= c.stopped || at >= c.gap {
					h = append(h, &history.Event{Kind: history.Beat, Name: history.ShardName(shard), Note: history.ShardWork, End: at})
				}
			}
		}
		t.Run(name, func(t *testing.T) { wantViolation(t, h, c.want) })
	}
}
