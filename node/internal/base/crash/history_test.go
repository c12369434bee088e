package crash

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func keys(names ...string) Label { return NewLabel("sweep", "billing", names...) }

// pauseOf returns for how long a new process refuses a key.
func pauseOf(h *History, executable string, l Label) time.Duration {
	h.Start(executable, time.Now())
	suspects := h.Suspects()
	time.Sleep(time.Hour) // The node gets the key later.
	began := time.Now()
	for errors.Is(suspects.Admit(l), ErrPaused) {
		time.Sleep(time.Minute)
	}
	return time.Since(began)
}

// The pause begins at the second crash, and grows fourfold up to a day.
func TestHistory_PauseGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &History{Executable: "v1"}
		for i, minutes := range []time.Duration{0, 5, 20, 80, 320, 1280, 1440, 1440} {
			h.Add(keys("a"), time.Now())
			if got, want := pauseOf(h, "v1", keys("a")), minutes*time.Minute; got != want {
				t.Errorf("after crash %d: got the pause %v, want %v", i+1, got, want)
			}
		}
	})
}

// Only a key that has crashed the same executable twice in a day is paused. A key of a crashed batch runs alone.
func TestHistory_Suspects(t *testing.T) {
	for name, c := range map[string]struct {
		crashes     []Label
		apart       time.Duration
		executable  string
		wantPaused  bool
		wantSuspect bool
	}{
		"Once":               {crashes: []Label{keys("a")}, wantSuspect: true},
		"Twice":              {crashes: []Label{keys("a"), keys("b"), keys("a")}, wantPaused: true, wantSuspect: true},
		"ADayApart":          {crashes: []Label{keys("a"), keys("a")}, apart: 24 * time.Hour, wantSuspect: true},
		"AnotherExecutable":  {crashes: []Label{keys("a"), keys("a")}, executable: "repaired"},
		"AnotherKey":         {crashes: []Label{keys("b"), keys("b")}},
		"AnotherName":        {crashes: []Label{NewLabel("sweep", "mail", "a"), NewLabel("task", "billing", "a")}},
		"InABatch":           {crashes: []Label{keys("a", "b")}, wantSuspect: true},
		"InTwoBatches":       {crashes: []Label{keys("a", "b"), keys("a", "c")}, wantSuspect: true},
		"InABatchAndAlone":   {crashes: []Label{keys("a", "b"), keys("a")}, wantPaused: true, wantSuspect: true},
		"ClearedByNeighbour": {crashes: []Label{keys("a", "b"), keys("b")}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &History{}
				for _, l := range c.crashes {
					time.Sleep(c.apart)
					h.Add(l, time.Now())
				}
				paused := pauseOf(h, c.executable, keys("a")) > 0
				if suspect := h.Suspects().Has(keys("a")); paused != c.wantPaused || suspect != c.wantSuspect {
					t.Errorf("got paused %v and suspect %v, want %v and %v", paused, suspect, c.wantPaused, c.wantSuspect)
				}
			})
		})
	}
}

// A process that first gets a key days after its crashes calls it at once.
func TestSuspects_Expire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h History
		h.Add(keys("a"), time.Now())
		h.Add(keys("a"), time.Now())
		suspects := h.Suspects()
		time.Sleep(25 * time.Hour)
		if err := suspects.Admit(keys("a")); err != nil || suspects.Has(keys("a")) {
			t.Errorf("got %v and suspect %v, want neither", err, suspects.Has(keys("a")))
		}
	})
}

// The history keeps only the latest records.
func TestHistory_IsBounded(t *testing.T) {
	var h History
	for i := range 2 * maxRecords {
		h.Add(keys(fmt.Sprint(i)), time.Now())
	}
	if got, want := h.Records[0].Key, fmt.Sprint(maxRecords); len(h.Records) != maxRecords || got != want {
		t.Errorf("got %d records from the key %s, want %d from %s", len(h.Records), got, maxRecords, want)
	}
}
