package finding

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// Many findings of one sort are counted, keep their code, and hide no other sort.
func TestLimit(t *testing.T) {
	all := []Finding{New(WorkPanicked, "panic"), New(WorkPanicked, "panic")}
	var want []Finding
	for i := range MaxListed + 2 {
		all = append(all, New(TaskStalled, "set %d", i))
	}
	want = append(want, all[2:2+MaxListed]...)
	want = append(want, New(TaskStalled, "2 more faults"), New(WorkPanicked, "panic"))
	if diff := cmp.Diff(want, Limit(all, "faults")); diff != "" {
		t.Error(diff)
	}
}

// A finding belongs to its code and its owner, and each change is announced.
func TestBoard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Board
		var remove func()
		for _, step := range []struct {
			name string
			do   func()
			want string
		}{
			{"set", func() { b.Set("a", New(TaskStalled, "first")) }, "[first]"},
			{"replace", func() { b.Set("a", New(TaskStalled, "second")) }, "[second]"},
			{"another owner", func() { b.Set("b", New(TaskStalled, "third")) }, "[second third]"},
			{"another code", func() { b.SetFor(time.Minute, "a", New(WorkEnded, "event")) }, "[second third event]"},
			{"clear", func() { b.Clear("a", TaskStalled) }, "[third event]"},
			{"expiry", func() { time.Sleep(time.Minute + time.Second) }, "[third]"},
			{"add", func() { remove = b.Add(func() []Finding { return []Finding{New(DiskLow, "derived")} }) }, "[third derived]"},
			{"remove", func() { remove() }, "[third]"},
		} {
			changed := b.Changed.Next()
			step.do()
			<-changed
			if got := fmt.Sprint(b.List()); got != step.want {
				t.Errorf("%s: got %s, want %s", step.name, got, step.want)
			}
		}
		if b.Set("b", New(TaskStalled, "third")) {
			t.Error("a repetition counts as a change")
		}
	})
}
