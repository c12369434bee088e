package syncx

import "testing"

// A signal's channel is closed by Fire and not earlier, whether the channel was requested before or
// after.
func TestSignal_Channel(t *testing.T) {
	for _, early := range []bool{true, false} {
		var s Signal
		if early && isClosed(s.Done()) {
			t.Error("closed before Fire")
		}
		for range 2 {
			s.Fire()
		}
		if !isClosed(s.Done()) {
			t.Errorf("requested early %v: not closed after Fire", early)
		}
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
