package storage

import (
	"errors"
	"syscall"
	"time"
)

// Opened is what open returns. While the process or the machine has no file descriptor left it tries again, for a minute: nothing was done then, and a service that has too many connections
// for a moment is not to lose its node for that.
func Opened[F any](open func() (F, error)) (file F, err error) {
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		file, err = open()
		if !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) || time.Since(began) > time.Minute {
			return file, err
		}
	}
}
