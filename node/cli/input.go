package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"github.com/oarlock/oarlock/node/internal/storage/writeback"
	"github.com/oarlock/oarlock/transport/secure"
)

// standardStream is the file argument that stands for standard input or output.
const standardStream = "-"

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

// readText returns a text file as UTF-8. Other encodings than those of Unicode cannot be told apart,
// so they are refused.
func (r *run) readText(path string) ([]byte, error) {
	in, err := r.open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(in)
	if err != nil {
		return nil, err
	}
	b, number := secure.DecodeText(b), 0
	for line := range bytes.Lines(b) {
		if number++; !utf8.Valid(line) {
			return nil, fmt.Errorf("%s, line %d: the text is neither UTF-8 nor UTF-16", inputName(path), number)
		}
	}
	return b, nil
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

// inputName names a file argument in a message.
func inputName(path string) string {
	if path == standardStream {
		return "standard input"
	}
	return path
}

// checkDir refuses a dash for a directory, which usually means that two arguments are swapped.
func checkDir(dir string) error {
	if dir == standardStream {
		return errors.New("DIR must be a directory, but - stands for standard input or output: check the order of the arguments")
	}
	return nil
}
