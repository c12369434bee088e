package waiters

import "testing"

// A grant's age starts at the grant, even if its wait is recorded later.
func TestClaimantAges(t *testing.T) {
	var a claimantAges
	a.init()
	k := waitKey{session: 1, seq: 2}
	for _, step := range []struct {
		what           string
		do             func()
		waits, granted int
	}{
		{"at first", func() {}, 99, 99},
		{"once it waits", func() { a.record(k, false, 10) }, 10, 99},
		{"once it is granted", func() { a.record(k, true, 20) }, 99, 20},
		{"when the waiting is noted last", func() { a.record(k, false, 30) }, 99, 20},
		{"when somebody is told of it", func() { a.acknowledge(k, 40) }, 99, 20},
		{"when it is over", func() { a.forget(k) }, 99, 99},
	} {
		step.do()
		if waits, granted := int(a.since(k, false, 99)), int(a.since(k, true, 99)); waits != step.waits || granted != step.granted {
			t.Errorf("%s: waits since %d and granted since %d, want %d and %d", step.what, waits, granted, step.waits, step.granted)
		}
	}
	if a.isAcknowledged(k) {
		t.Error("a grant that is over was told of")
	}
	a.acknowledge(k, 50) // before its event comes
	a.record(k, true, 60)
	if !a.isAcknowledged(k) {
		t.Error("a grant was told of, and that is forgotten")
	}
}
