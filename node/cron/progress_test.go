package cron

import (
	"encoding/json"
	"testing"
	"time"
)

// Remembered progress replaces an earlier state of the same schedule, but undoes no command.
func TestLacksProgress(t *testing.T) {
	early, late, future := time.Unix(100, 0), time.Unix(200, 0), time.Unix(300, 0)
	encode := func(st state) []byte {
		st.Version = version
		value, err := json.Marshal(st)
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
	for name, test := range map[string]struct {
		stored state
		want   bool
	}{
		"Behind":           {state{Cursor: early}, true},
		"CompletedTrigger": {state{Cursor: early, Trigger: late}, true},
		"Level":            {state{Cursor: late}, false},
		"Ahead":            {state{Cursor: future}, false},
		"OtherStart":       {state{Cursor: early, Start: early}, false},
		"Paused":           {state{Cursor: early, Paused: true}, false},
		"Marked":           {state{Cursor: early, Marked: future}, false},
		"Triggered":        {state{Cursor: early, Trigger: future}, false},
	} {
		if got := lacksProgress(encode(test.stored), encode(state{Cursor: late})); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
