package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/oarlock/oarlock/node/internal/storage/writeback"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

const standardStream = settings.StandardStream

// input returns the reader of the command's file arguments.
func (r *run) input() *settings.Input { return &settings.Input{Stdin: r.stdin} }

// stdin returns the standard input, for only one argument of a command.
func (r *run) stdin() (io.Reader, error) {
	if r.stdinTaken {
		return nil, errors.New("standard input can be read only once: give - for only one file or value")
	}
	r.stdinTaken = true
	return r.in, nil
}

// open opens a file argument until the command ends.
func (r *run) open(path string) (io.Reader, error) {
	if path == standardStream {
		return r.stdin()
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	r.atEnd(func() { f.Close() })
	return f, nil
}

// openBackup is like open, but does not wait for a backup to be typed.
func (r *run) openBackup(path string) (io.Reader, error) {
	in, err := r.open(path)
	if isTerminal(in) {
		return nil, errors.New("a backup is not text: give a file, or redirect the input")
	}
	return in, err
}

// rewindable returns in, or a copy in a temporary file if in is a pipe.
func (r *run) rewindable(in io.Reader) (io.ReadSeeker, error) {
	if f, ok := in.(io.ReadSeeker); ok {
		if at, err := f.Seek(0, io.SeekCurrent); err == nil && at == 0 {
			return f, nil
		}
	}
	f, err := os.CreateTemp("", "oarlock-*.backup")
	if err == nil {
		// Where an open file can be removed, not even a killed process leaves the data behind.
		if os.Remove(f.Name()) != nil {
			r.atEnd(func() { _ = os.Remove(f.Name()) })
		}
		r.atEnd(func() { f.Close() })
		p := r.progress("Reading")
		defer p.clear()
		_, err = io.Copy(io.MultiWriter(writeback.Paced(f), &meter{r: r, p: p}), in)
	}
	if err != nil {
		return nil, fmt.Errorf("copy the backup from a pipe to a temporary file (TMPDIR selects the directory): %w", err)
	}
	return f, nil
}
