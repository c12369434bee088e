package mux

import (
	"net"
	"testing"
)

// No frames from the accepting side cause a panic, or leave the reader of a stream waiting.
func FuzzConn_Dialer(f *testing.F) {
	for k := range kindDrain + 2 {
		first := appendFrame(nil, kindMessage, 1, Message{Data: make([]byte, 9000)})
		f.Add(appendFrame(first, k, 1, Message{Meta: []byte("four")}))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		here, there := net.Pipe()
		go func() { // Stops with the connection.
			_, _ = there.Write(input)
			_ = there.Close()
		}()
		c := New(here, nil)
		s := open(t, c)
		s.Notify(func(Reason) {})
		c.Run()
		received := 0
		for m, err := s.Receive(); err == nil; m, err = s.Receive() {
			received += headerSize + len(m.Meta) + len(m.Data)
		}
		if received > len(input) {
			t.Errorf("got %d bytes of messages from %d bytes of input", received, len(input))
		}
	})
}
