// Package writeback keeps a large file from stalling the disk that it is written to.
//
// The kernel collects gigabytes of written data in memory, and a sync then sends them to the disk
// at once. The syncs of a Raft log on that disk wait behind them for longer than a lease lasts.
package writeback

import (
	"errors"
	"io"
	"os"
)

// piece is how many bytes are sent to the disk at a time.
const piece = 2 << 20

// Paced returns a writer to w. If w is a regular file on Linux, the writer sends the data to the
// disk in small pieces and waits for the disk to keep up. It makes nothing durable, so the caller
// must still sync the file. Any other w is returned as it is.
func Paced(w io.Writer) io.Writer {
	f, ok := w.(*os.File)
	if !ok {
		return w
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return w
	}
	return &flushingWriter{w: f, flush: func() error { return flush(f) }}
}

type flushingWriter struct {
	w       io.Writer
	flush   func() error
	pending int // bytes written since the last flush
}

// Write returns the error of a flush, because the kernel reports a failed write only once, and the
// caller's sync would succeed.
func (fw *flushingWriter) Write(b []byte) (int, error) {
	n, err := fw.w.Write(b)
	fw.pending += n
	if err != nil || fw.pending < piece {
		return n, err
	}
	fw.pending = 0
	if err := fw.flush(); !errors.Is(err, errors.ErrUnsupported) {
		return n, err
	}
	return n, nil
}
