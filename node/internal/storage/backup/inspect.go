package backup

import (
	"context"
	"fmt"
	"io"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/env"
)

// Inspect reads a backup to its end and verifies all of it. An error is ErrBad, the cause of ctx,
// or comes from r.
func Inspect(ctx context.Context, r io.Reader) (*Info, error) {
	return InspectUpTo(ctx, r, fsm.Version)
}

// NewestFormat returns the newest cluster format that this package reads in the environment. Only
// nodetest offers a format above the build's.
func NewestFormat(e *env.Env) uint32 { return max(fsm.Version, e.MaxFormat) }

// InspectUpTo is Inspect for a binary that supports the cluster formats up to newest.
func InspectUpTo(ctx context.Context, r io.Reader, newest uint32) (*Info, error) {
	frames := &frameReader{r: r}
	info, err := readHeader(frames)
	if err != nil {
		return nil, err
	}
	var open *Section // nil between copies
	for ctx.Err() == nil {
		kind, payload, err := frames.frame()
		switch {
		case err != nil:
		case kind == frameCopy:
			open = &Section{items: frames.position}
			err = info.readCopy(payload, &open.Copy, newest)
		case kind == frameItems && open != nil:
			err = open.add(payload)
		case kind == frameDone && open != nil && len(payload) == 0:
			open.end = frames.position
			info.Copies, open = append(info.Copies, open), nil
		case kind == frameEnd:
			return info.readEnd(frames, payload)
		default:
			err = fmt.Errorf("%w: unexpected frame of kind %q before byte %d", ErrBad, kind, frames.offset)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, syncx.Cause(ctx)
}

func readHeader(frames *frameReader) (*Info, error) {
	version, err := frames.preamble()
	if err != nil {
		return nil, err
	}
	kind, payload, err := frames.frame()
	if err != nil {
		return nil, err
	}
	info := &Info{Version: version}
	if err := unmarshal("header", payload, &info.Header); err != nil {
		return nil, err
	}
	if kind != frameHeader || !info.valid() {
		return nil, fmt.Errorf("%w: its header is invalid: %.200q", ErrBad, payload)
	}
	return info, nil
}

// readCopy decodes the description of the next copy.
func (i *Info) readCopy(payload []byte, c *Copy, newest uint32) error {
	if err := unmarshal("description of a shard", payload, c); err != nil {
		return err
	}
	switch n := len(i.Copies); {
	case !c.valid(i.Shards) || n > 0 && c.Shard <= i.Copies[n-1].Shard:
		return fmt.Errorf("%w: its description of a shard is invalid: %.200q", ErrBad, payload)
	case c.Format > newest:
		return fmt.Errorf("%w: shard %d has cluster format %d and this binary supports up to %d: use a newer binary", ErrBad, c.Shard, c.Format, newest)
	}
	return nil
}

func (i *Info) readEnd(frames *frameReader, payload []byte) (*Info, error) {
	var t trailer
	if err := unmarshal("end", payload, &t); err != nil {
		return nil, err
	}
	if err := frames.end(); err != nil {
		return nil, err
	}
	if i.Source == Live && len(i.Copies) < i.Shards {
		return nil, fmt.Errorf("%w: it lacks shards %v", ErrBad, i.Missing())
	}
	i.Warnings, i.Bytes = t.Warnings, frames.offset
	return i, nil
}
