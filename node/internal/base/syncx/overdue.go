package syncx

import (
	"sync"
	"time"
)

// ReleaseBy returns a function that calls release. If that function has not been called within limit,
// release is called then instead. A request whose answer may be lost thus admits the next request early.
func ReleaseBy(limit time.Duration, release func()) func() {
	once := sync.OnceFunc(release)
	overdue := time.AfterFunc(limit, once)
	return func() {
		overdue.Stop()
		once()
	}
}
