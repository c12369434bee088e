package finding

import (
	"fmt"
	"slices"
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

// The finding that counts the rest has their name, so that it raises no alert of its own.
func TestLimit_Name(t *testing.T) {
	for _, tt := range []struct {
		dropped []string
		want    string
	}{
		{[]string{"accounts"}, "accounts"},
		{[]string{"carts", "carts"}, "carts"},
		{[]string{"accounts", "carts"}, ""},
	} {
		var all []Finding
		for i, name := range append(slices.Repeat([]string{"accounts"}, MaxListed), tt.dropped...) {
			all = append(all, Finding{Code: EntityHung, Kind: "entity", Name: name, Text: fmt.Sprint(i)})
		}
		if got := Limit(all, "faults")[MaxListed]; got.Kind != "entity" || got.Name != tt.want {
			t.Errorf("%q: got the kind %q and the name %q, want entity and %q", tt.dropped, got.Kind, got.Name, tt.want)
		}
	}
}

// An event that recurs after Clear gets its whole time.
func TestBoard_SetForAfterClear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Board
		for range 2 {
			b.Clear("a", WorkEnded)
			b.SetFor(time.Minute, "a", New(WorkEnded, "event"))
			time.Sleep(40 * time.Second)
		}
		if got := b.List(); len(got) != 1 {
			t.Errorf("got %v after 40 s, want the event", got)
		}
	})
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
