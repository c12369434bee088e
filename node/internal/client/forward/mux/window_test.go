package mux

import (
	"testing"
	"testing/synctest"
	"time"
)

// The buffers of a stalled stream are hardly larger than its window, whatever the size of its messages.
func TestStream_StalledMemory(t *testing.T) {
	for _, size := range []int{4096, 8300, 12_000, 16_400, MaxData} {
		synctest.Test(t, func(t *testing.T) {
			dialer, _ := pair(t, func(s *Stream) {
				for err := error(nil); err == nil; {
					err = s.Send(Message{Data: make([]byte, size)})
				}
			})
			s := open(t, dialer)
			synctest.Wait()
			held := 0
			for _, f := range s.unread {
				held += cap(f.Data)
			}
			if want := firstWindow * 9 / 8; held > want {
				t.Errorf("messages of %d bytes: got %d bytes of buffers, want %d at most", size, held, want)
			}
		})
	}
}

// Each message that a slow reader takes lets the sender go on.
func TestStream_SlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages = 100
		dialer, _ := pair(t, func(s *Stream) {
			defer s.Close()
			for err := error(nil); err == nil; {
				s.SetSendDeadline(time.Now().Add(2 * time.Second))
				err = s.Send(Message{Data: make([]byte, 4096)})
			}
		})
		s := open(t, dialer)
		for k := range messages {
			if _, err := s.Receive(); err != nil {
				t.Fatalf("message %d: %v", k, err)
			}
			time.Sleep(time.Second)
		}
	})
}
