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

// Patience also covers a silence that began before the connection's first ping.
func TestFramedConn_PatientFromTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		defer b.Close()
		fc := newFramedConn(a, new((&Options{Patient: func() bool { return true }}).withDefaults()))
		began := time.Now()
		go fc.writeLoop(func() {})
		_, _, err := fc.read(nil)
		fc.close(err)
		if took := time.Since(began); !errors.Is(err, errDead) || took < 9*time.Second || took > 11*time.Second {
			t.Errorf("got %v after %v, want a broken connection after 9 to 11 s", err, took)
		}
	})
}
