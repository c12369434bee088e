package base

import (
	"strconv"
	"testing"
)

// Work with ever new names takes bounded memory, and all its failures stay counted.
func TestAttempts_ManyNames(t *testing.T) {
	var f Failures
	for i := range 1000 {
		a := f.Attempts(Work{Kind: WorkLead, Name: strconv.Itoa(i)})
		a.Failed()
		a.FailedElsewhere()
		a.Reset()
	}
	var total uint64
	for _, s := range f.Summaries() {
		total += s.Total
	}
	if got := len(f.Summaries()); got != MaxWorkNames+1 || total != 1000 {
		t.Errorf("got %d names with %d failures, want %d with 1000", got, total, MaxWorkNames+1)
	}
}
