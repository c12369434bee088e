package writeback

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

func writeChunks(w io.Writer, data []byte) error {
	for chunk := range slices.Chunk(data, piece/4) {
		if _, err := w.Write(chunk); err != nil {
			return err
		}
	}
	return nil
}

func TestFlushingWriter_Write(t *testing.T) {
	for name, tt := range map[string]struct {
		flushErr, want error
		flushedAt      []int
	}{
		"Flushed":     {nil, nil, []int{piece, 2 * piece}},
		"Unsupported": {syscall.ENOSYS, nil, []int{piece, 2 * piece}},
		"DiskFails":   {syscall.EIO, syscall.EIO, []int{piece}},
	} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			var flushedAt []int
			fw := &flushingWriter{w: &out, flush: func() error {
				flushedAt = append(flushedAt, out.Len())
				return tt.flushErr
			}}
			if err := writeChunks(fw, make([]byte, 5*piece/2)); !errors.Is(err, tt.want) || !slices.Equal(flushedAt, tt.flushedAt) {
				t.Errorf("got %v and flushes at %v, want %v and %v", err, flushedAt, tt.want, tt.flushedAt)
			}
		})
	}
}

func TestPaced(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	w, data := Paced(f), bytes.Repeat([]byte("abc"), piece)
	if _, ok := w.(*flushingWriter); !ok {
		t.Error("a regular file is not paced")
	}
	if err := writeChunks(w, data); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, data) {
		t.Errorf("got %d bytes and %v, want the %d that were written", len(got), err, len(data))
	}

	r, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer pipe.Close()
	if Paced(pipe) != pipe {
		t.Error("a pipe is paced")
	}
}
