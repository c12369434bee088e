package backup

import (
	"context"
	"fmt"
	"io"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/storage/writeback"
)

// maxWarning is the length limit of a warning in bytes, so that all fit into the end frame.
const maxWarning = 512

// A source yields the pages of one copy. After the last page it needs no closing.
type source interface {
	next(ctx context.Context) (items []byte, last bool, err error)
	close(ctx context.Context)
}

// A writer writes a backup. It checks items as Inspect does, so it never completes a file that
// cannot be restored.
type writer struct {
	frames frameWriter
	info   *Info
	meter  meter
}

func newWriter(w io.Writer, h Header, progress func(Progress)) (*writer, error) {
	out := &writer{frames: frameWriter{w: writeback.Paced(w)}, info: &Info{Header: h, Version: Version}}
	out.meter = meter{report: progress, Progress: Progress{Shards: h.Shards}}
	if err := out.frames.preamble(); err != nil {
		return nil, err
	}
	return out, out.frames.json(frameHeader, h)
}

// copy writes a copy and closes src. If it fails and err returns nil, only the source has failed,
// and the shard may be written again or left out.
func (w *writer) copy(ctx context.Context, c Copy, src source) error {
	last := false
	defer func() { // also if the user's writer or callback panics
		if !last {
			src.close(ctx)
		}
	}()
	if err := w.frames.json(frameCopy, c); err != nil {
		return err
	}
	s := &Section{Copy: c}
	for !last {
		if ctx.Err() != nil {
			return syncx.Cause(ctx)
		}
		var items []byte
		var err error
		items, last, err = src.next(ctx)
		if err == nil {
			err = s.add(items)
		}
		if err == nil && len(items) > 0 {
			err = w.frames.frame(frameItems, items)
		}
		if err != nil {
			return err
		}
		w.meter.reach(w.frames.offset)
	}
	if err := w.frames.frame(frameDone, nil); err != nil {
		return err
	}
	w.info.Copies = append(w.info.Copies, s)
	return nil
}

// err returns the error that makes it pointless to continue, or nil.
func (w *writer) err(ctx context.Context) error {
	if w.frames.err != nil {
		return w.frames.err
	}
	return syncx.Cause(ctx)
}

func (w *writer) warn(format string, args ...any) {
	w.info.Warnings = append(w.info.Warnings, fmt.Sprintf("%.*s", maxWarning, fmt.Sprintf(format, args...)))
}

func (w *writer) finish() (*Info, error) {
	if err := w.frames.json(frameEnd, trailer{Warnings: w.info.Warnings}); err != nil {
		return nil, err
	}
	w.info.Bytes, w.meter.Bytes = w.frames.offset, w.frames.offset
	w.meter.send()
	return w.info, nil
}
