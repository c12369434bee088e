package rpc

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A patient side gets a third of the pings and still notices silence. The other side is unaffected.
func TestFramedConn_Patient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		patient := newFramedConn(a, new((&Options{Patient: func() bool { return true }}).withDefaults()))
		usual := newFramedConn(b, new((&Options{}).withDefaults()))
		began, resume := time.Now(), make(chan struct{})
		defer close(resume)
		go patient.writeLoop(func() {})
		go usual.writeLoop(func() {
			if time.Since(began) > time.Minute {
				<-resume
			}
		})
		count := func(l *framedConn) (pings int) {
			for ; ; pings++ {
				if _, _, err := l.read(nil); err != nil {
					l.close(err)
					return pings
				}
			}
		}
		many := make(chan int)
		go func() { many <- count(usual) }()
		few, took := count(patient), time.Since(began)
		if got := <-many; few > 25 || got < 60 || !errors.Is(patient.err, errDead) || took < 66*time.Second || took > 71*time.Second {
			t.Errorf("got %d and %d pings, and %v after %v", few, got, patient.err, took)
		}
	})
}
