package shard

import (
	"testing"
	"time"
)

// Each leadership transfer targets another replica, until an ownership has been stable.
func TestClaimFailures_TransferCount(t *testing.T) {
	var u claimFailures
	for i, step := range []struct {
		do   func()
		want int
	}{
		{func() { u.startBackoff(time.Second) }, 1},
		{u.recordSuccess, 1},
		{func() { u.recordOwnershipEnd(StableFor) }, 1},
		{func() { u.beginAttempt(20*time.Second, 0) }, 1},
		{u.recordTransferRequest, 2},
		{func() { u.recordOwnershipEnd(time.Minute) }, 0},
	} {
		step.do()
		if got := u.transferCount(); got != step.want {
			t.Errorf("step %d: got %d, want %d", i, got, step.want)
		}
	}
}

// Consecutive short ownerships count as one attempt. A stable ownership ends the attempt.
func TestClaimFailures_BeginAttempt(t *testing.T) {
	var u claimFailures
	for _, c := range []struct{ now, last, want time.Duration }{
		{10 * time.Second, 9 * time.Second, 10 * time.Second},
		{12 * time.Second, 11 * time.Second, 10 * time.Second},
		{15 * time.Second, 13 * time.Second, 10 * time.Second},
		{60 * time.Second, 15 * time.Second, 60 * time.Second},
		{61 * time.Second, 0, 61 * time.Second},
	} {
		if got := u.beginAttempt(c.now, c.last); got != c.want {
			t.Errorf("at %v, after an ownership from %v: got %v, want %v", c.now, c.last, got, c.want)
		}
	}

	slow := claimFailures{minOwnership: 12 * time.Second} // as with an election timeout of 3 s, where a lease takes longer to run out
	slow.beginAttempt(10*time.Second, 0)
	if got := slow.beginAttempt(20*time.Second, 12*time.Second); got != 10*time.Second {
		t.Errorf("after an ownership of 8 s where up to 12 s are soon: got %v, want %v", got, 10*time.Second)
	}
}
