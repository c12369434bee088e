package logbridge

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
)

func flush(r *Repeats) {
	var q Lines
	r.Flush(&q)
	for !q.idle() {
		q.Wait()
	}
}

// Lines that differ only in numbers, addresses and UUIDs are limited together, and none goes
// uncounted.
func TestRepeats(t *testing.T) {
	l, log := capture(hclog.Info)
	var r Repeats
	gossip := r.Logger(l).Named("gossip")
	probe := func(i int) {
		gossip.Warn(fmt.Sprintf("no ack from 6f1c%04x-aaaa-4bbb-abcd-ef0123456789", i), "peer", fmt.Sprintf("10.0.0.%d:7400", i))
	}
	for i := range 100 {
		probe(i)
	}
	if got := len(lines(log)); got != repeatBurst {
		t.Fatalf("got %d lines of 100, want %d", got, repeatBurst)
	}

	log.Reset()
	flush(&r)
	probe(1)
	probe(2)
	flush(&r)
	flush(&r) // the kind did not occur, so it starts afresh
	probe(3)
	want := []string{
		"[WARN]  gossip: no ack from 6f1c0063-aaaa-4bbb-abcd-ef0123456789: peer=10.0.0.99:7400 repeats=90",
		"[WARN]  gossip: no ack from 6f1c0002-aaaa-4bbb-abcd-ef0123456789: peer=10.0.0.2:7400 repeats=2",
		"[WARN]  gossip: no ack from 6f1c0003-aaaa-4bbb-abcd-ef0123456789: peer=10.0.0.3:7400",
	}
	if diff := cmp.Diff(want, lines(log)); diff != "" {
		t.Error(diff)
	}
}

// A flood hides neither another message, nor another cause, nor events at Info.
func TestRepeats_OtherLinesPass(t *testing.T) {
	l, log := capture(hclog.Info)
	var r Repeats
	limited := r.Logger(l)
	for range 50 {
		limited.Warn("cannot dial", "err", errors.New("timeout"))
		limited.Info("gained a shard")
	}
	limited.Warn("cannot dial", "err", errors.New("refused"))
	limited.Error("node failed")
	for text, want := range map[string]int{"timeout": repeatBurst, "gained": 50, "refused": 1, "failed": 1} {
		if got := strings.Count(log.String(), text); got != want {
			t.Errorf("got %d lines with %q, want %d", got, text, want)
		}
	}
}

// When a state flaps, the last line in the log describes the current state.
func TestRepeats_KeepsOrder(t *testing.T) {
	l, log := capture(hclog.Info)
	var r Repeats
	limited := r.Logger(l)
	states := []string{"stalled", "resumed", "full", "free"}
	for range repeatBurst + 1 {
		for _, s := range states {
			limited.Warn(s)
		}
	}
	log.Reset()
	flush(&r)
	var want []string
	for _, s := range states {
		want = append(want, "[WARN]  "+s+": repeats=1")
	}
	if diff := cmp.Diff(want, lines(log)); diff != "" {
		t.Error(diff)
	}
}

// Text that a peer controls cannot grow the table or the log without bound.
func TestRepeats_ManyKinds(t *testing.T) {
	l, log := capture(hclog.Info)
	var r Repeats
	for i := range 2 * maxKinds {
		r.Logger(l).Warn(strings.Map(func(c rune) rune { return c - '0' + 'a' }, fmt.Sprint(i)))
	}
	r.Logger(l).Error("node failed")
	if got, want := len(lines(log)), maxKinds+repeatBurst+1; got != want {
		t.Errorf("got %d lines, want %d", got, want)
	}
}
