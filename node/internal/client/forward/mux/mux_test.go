package mux

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// pair returns both sides of a connection.
func pair(t *testing.T, serve func(*Stream)) (dialer, acceptor *Conn) {
	here, there := net.Pipe()
	dialer, acceptor = New(here, nil), New(there, func(s *Stream) { go serve(s) })
	go dialer.Run()
	go acceptor.Run()
	t.Cleanup(dialer.Close)
	return dialer, acceptor
}

func open(t *testing.T, c *Conn) *Stream {
	t.Helper()
	s, err := c.Open(Message{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The bytes of a frame never change, because two releases share connections.
func TestFrame_Golden(t *testing.T) {
	got := fmt.Sprintf("%x", appendFrame(nil, kindLast, 7, Message{Meta: []byte("m"), Data: []byte("dd")}))
	if want := "03" + "0000000000000007" + "00000001" + "00000002" + "6d6464"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Streams that nobody reads take one window each. Other streams get their data in order, while some
// are closed midway, and the growth of their windows is returned.
func TestStream_FlowControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const streams, parts = 20, 100
		var sent atomic.Int64
		dialer, _ := pair(t, func(s *Stream) {
			defer s.Close()
			for k := 0; s.Send(Message{Data: bytes.Repeat([]byte{byte(k)}, MaxData), Last: k == parts}) == nil; k++ {
				sent.Add(MaxData)
			}
		})
		for range streams {
			open(t, dialer)
		}
		synctest.Wait()
		if got := sent.Load(); got != streams*firstWindow {
			t.Errorf("stalled streams got %d bytes, want %d", got, streams*firstWindow)
		}
		var wg sync.WaitGroup
		for i := range streams {
			s := open(t, dialer)
			wg.Go(func() {
				defer s.Close()
				for k := range parts + 1 - 5*i {
					if m, err := s.Receive(); bytes.Count(m.Data, []byte{byte(k)}) != MaxData || m.Last != (k == parts) {
						t.Errorf("stream %d, part %d: got %.4x, last %v, %v", i, k, m.Data, m.Last, err)
					}
				}
			})
		}
		wg.Wait()
		if dialer.grown != 0 {
			t.Errorf("closed streams keep %d bytes of the budget", dialer.grown)
		}
	})
}

// A drained connection takes no new stream, and ends with its last.
func TestConn_Drain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialer, acceptor := pair(t, func(s *Stream) {
			time.Sleep(time.Hour)
			_ = s.Send(Message{Last: true})
		})
		s := open(t, dialer)
		acceptor.Drain()
		synctest.Wait()
		if _, err := dialer.Open(Message{}); !errors.Is(err, ErrDraining) {
			t.Errorf("Open: got %v, want %v", err, ErrDraining)
		}
		<-acceptor.Done()
		if m, err := s.Receive(); !m.Last {
			t.Errorf("got %v, want the last message", err)
		}
	})
}

// A peer that does not answer gets no confirmation, and its streams end eventually.
func TestConn_SilentPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, _ := net.Pipe()
		c, began := New(here, nil), time.Now()
		go c.Run()
		s := open(t, c)
		if err := c.Confirm(0, tick/2); !errors.Is(err, ErrSilent) {
			t.Errorf("Confirm: got %v, want %v", err, ErrSilent)
		}
		if _, err := s.Receive(); err == nil || time.Since(began) != failTicks*tick {
			t.Errorf("got %v after %v, want an error after %v", err, time.Since(began), failTicks*tick)
		}
	})
}

// No input causes a panic or leaves a stream open.
func FuzzConn(f *testing.F) {
	for k := range kindDrain + 2 {
		f.Add(appendFrame(appendFrame(nil, kindOpen, 1, Message{}), k, 1, Message{Meta: []byte("four")}))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		here, there := net.Pipe()
		go func() { // Stops with the connection.
			_, _ = there.Write(input)
			_ = there.Close()
		}()
		c := New(here, func(*Stream) {})
		c.Run()
		if len(c.streams) > 0 {
			t.Errorf("%d streams are left", len(c.streams))
		}
	})
}
