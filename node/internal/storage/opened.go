package storage

import (
	"errors"
	"syscall"
	"time"
)

// Opened calls open and returns its result. While the process or the system is out of file
// descriptors, it retries for up to a minute. A brief spike in the service's connections must not
// fail the node.
func Opened[F any](open func() (F, error)) (file F, err error) {
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		file, err = open()
		outOfDescriptors := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
		if !outOfDescriptors || time.Since(began) > time.Minute {
			return file, err
		}
	}
}
