//go:build unix

package main

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node"
)

// The audit detects and names a change that a process does not see in time, or that its watch
// omits, repeats or delivers out of order.
func TestStory_Unseen(t *testing.T) {
	ended, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	all := []node.Revision{1, 2, 5}
	for name, c := range map[string]struct {
		found node.Revision
		told  []node.Revision
		now   report
		want  error
	}{
		"All":           {told: all, now: report{Revision: 5}},
		"FromItsStart":  {found: 2, told: []node.Revision{2, 5}, now: report{Revision: 5}},
		"NotTheLast":    {told: []node.Revision{1, 2}, now: report{Revision: 5}, want: errUnseen},
		"LeftOut":       {told: []node.Revision{1, 5}, now: report{Revision: 5}, want: errUnseen},
		"Twice":         {told: []node.Revision{1, 2, 2, 5}, now: report{Revision: 5}, want: errUnseen},
		"OutOfOrder":    {told: []node.Revision{2, 1, 5}, now: report{Revision: 5}, want: errUnseen},
		"LiveIsBehind":  {told: all, now: report{Revision: 2}, want: errUnseen},
		"FromTooLate":   {found: 2, told: []node.Revision{5}, now: report{Revision: 5}, want: errUnseen},
		"FromTooEarly":  {found: 2, told: all, now: report{Revision: 5}, want: errUnseen},
		"NothingIsTold": {now: report{Revision: 5}, want: errUnseen},
	} {
		t.Run(name, func(t *testing.T) {
			m := &procs.Member{Name: "app-1", Alive: true}
			a := &app{Member: m, first: &report{Revision: c.found}, now: &c.now, told: c.told}
			s := &story{cluster: cluster{out: io.Discard, cast: procs.NewCast[report]("", ""), apps: []*app{a}}}
			_, seen := s.seen(ended, time.Now(), "revision 5", func(r *report) bool { return r.Revision == 5 })
			if got := errors.Join(seen, s.toldAll(ended, a, all)); !errors.Is(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}
