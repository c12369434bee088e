package timing

import (
	"cmp"
	"slices"
	"time"
)

const (
	// Negligible is the longest delay of a calm cluster.
	Negligible = 100 * time.Millisecond
	// tolerated is the delay that each second of election timeout tolerates, with a margin for the
	// rarer and longer delays that the samples miss.
	tolerated = 300 * time.Millisecond
)

// A Cause says what a node waits for. The values travel between nodes and never change.
type Cause uint8

// The causes. An earlier cause also shows in the measurements of the later ones.
const (
	Calm Cause = iota
	Busy
	Pauses
	Disk
	Network
)

// String returns the name that status, logs and metrics use.
func (c Cause) String() string {
	return [...]string{"", "busy", "pauses", "slow_disk", "network", "other"}[min(c, Network+1)]
}

// A Delay says how long one step of the protocol, such as a round trip or a sync, may take. The zero
// value means that delays are negligible.
type Delay struct {
	Length time.Duration
	Cause  Cause
}

// Busy reports whether the delay comes from the run queue, and is too long for the default timeouts.
func (d Delay) Busy() bool { return d.Cause == Busy && d.Length > tolerated }

func (d Delay) lacksCPU() bool { return d.Cause == Busy || d.Cause == Pauses }

// maxStep is the last step of the scale of delays, at about a minute.
const maxStep = 17

// lengthAt returns a step of the scale 0, 200, 300, 600, 900, 1200, 1800, 2400 ms and so on. The
// scale is coarse, so that noise causes no gossip and no change of a timeout.
func lengthAt(step uint8) time.Duration {
	if step < 3 {
		return [...]time.Duration{0, 2 * Negligible, tolerated}[step]
	}
	step = min(step, maxStep)
	return tolerated * time.Duration(3-step%2) << ((step - 3) / 2)
}

// Code rounds the delay up to the scale, and returns the byte that nodes exchange.
func (d Delay) Code() uint8 {
	if d.Length <= Negligible {
		return 0
	}
	step := uint8(1)
	for step < maxStep && lengthAt(step) < d.Length {
		step++
	}
	return step<<3 | uint8(d.Cause)&7
}

// Decode is the inverse of Delay.Code. It accepts any byte.
func Decode(code uint8) Delay {
	if code>>3 == 0 {
		return Delay{}
	}
	return Delay{lengthAt(code >> 3), Cause(code & 7)}
}

func byLength(a, b Delay) int { return cmp.Compare(a.Length, b.Length) }

// Longest returns the first of the longest delays. There must be at least one.
func Longest(delays ...Delay) Delay { return slices.MaxFunc(delays, byLength) }

// Unavoidable returns the delay of the fastest count nodes, or no delay if there are fewer nodes. It
// sorts delays.
func Unavoidable(delays []Delay, count int) Delay {
	if count < 1 || count > len(delays) {
		return Delay{}
	}
	slices.SortStableFunc(delays, byLength)
	return delays[count-1]
}

// Common returns the longest delay that more than half of delays reach. It sorts delays.
func Common(delays []Delay) Delay { return Unavoidable(delays, (len(delays)+1)/2) }

// Measured has the recurring delays of one node.
type Measured struct{ Queue, Pauses, Disk, Network time.Duration }

// Delay returns the node's delay on the scale. Its cause is the first that explains half of the
// longest measurement.
func (m Measured) Delay() Delay {
	all := []Delay{{m.Queue, Busy}, {m.Pauses, Pauses}, {m.Disk, Disk}, {m.Network, Network}}
	longest := Longest(all...).Length
	d := all[slices.IndexFunc(all, func(x Delay) bool { return x.Length >= longest/2 })]
	d.Length = longest
	if d.Cause >= Disk { // A commit waits for both, though rarely for both peaks.
		d.Length += min(m.Disk, m.Network) / 2
	}
	return Decode(d.Code())
}
