package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
)

func golden(t testing.TB) []byte {
	b, err := os.ReadFile("testdata/v1.backup")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func wantBad(t *testing.T, what string, file []byte, text string) {
	t.Helper()
	if _, err := Inspect(t.Context(), bytes.NewReader(file)); !errors.Is(err, ErrBad) || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got %v, want ErrBad with %q", what, err, text)
	}
}

// Every truncation and every changed byte is detected, and the error names the cause.
func TestInspect_EveryByte(t *testing.T) {
	file := golden(t)
	if _, err := Inspect(t.Context(), iotest.OneByteReader(bytes.NewReader(file))); err != nil {
		t.Fatal(err)
	}
	for i := 1; i < len(file); i++ {
		wantBad(t, "truncated file", file[:i], "truncated")
	}
	for i := range file {
		altered := bytes.Clone(file)
		altered[i] ^= 1 << (i % 8)
		wantBad(t, "altered file", altered, "")
	}
	wantBad(t, "empty file", nil, "empty")
	wantBad(t, "gzip file", []byte("\x1f\x8b\x08"), "not an oarlock backup")
	wantBad(t, "two backups", slices.Concat(file, file), "continues after the end")

	var newer bytes.Buffer
	(&frameWriter{w: &newer}).seal(binary.BigEndian.AppendUint32([]byte(magic), Version+1))
	wantBad(t, "newer file version", newer.Bytes(), "use a newer binary")
	wantBad(t, "newer cluster format", seal(bytes.Replace(unseal(t, file), []byte(`"format":1`), []byte(`"format":9`), 1)), "use a newer binary")
	wantBad(t, "key out of order", seal(bytes.Replace(unseal(t, file), []byte("timed"), []byte("aimed"), 1)), "out of order")

	errDisk := errors.New("disk error")
	if _, err := Inspect(t.Context(), iotest.ErrReader(errDisk)); !errors.Is(err, errDisk) || errors.Is(err, ErrBad) {
		t.Errorf("failing reader: got %v, want only its error", err)
	}
}

// unseal returns the frames of a file without checksums, each as kind, 2-byte length and payload.
func unseal(t testing.TB, file []byte) (frames []byte) {
	r := &frameReader{r: bytes.NewReader(file)}
	_, err := r.preamble()
	for err == nil && r.offset < int64(len(file)) {
		var kind byte
		var payload []byte
		kind, payload, err = r.frame()
		frames = append(binary.BigEndian.AppendUint16(append(frames, kind), uint16(len(payload))), payload...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return frames
}

// seal is the inverse of unseal, for any input.
func seal(frames []byte) []byte {
	var file bytes.Buffer
	w := &frameWriter{w: &file}
	w.preamble()
	for len(frames) >= 3 {
		end := min(3+int(binary.BigEndian.Uint16(frames[1:])), len(frames))
		w.frame(frames[0], frames[3:end])
		frames = frames[end:]
	}
	return file.Bytes()
}

// No input makes the parser panic, and what it accepts is restored or refused with a reason. The
// input is also tried with correct checksums, which a fuzzer would never find.
func FuzzInspect(f *testing.F) {
	f.Add(golden(f))
	f.Add(unseal(f, golden(f)))
	f.Fuzz(func(t *testing.T, input []byte) {
		for _, file := range [][]byte{input, seal(input)} {
			if _, err := Inspect(context.Background(), bytes.NewReader(file)); errors.Is(err, ErrBad) {
				continue
			} else if err != nil {
				t.Fatalf("Inspect: got %v, want ErrBad", err)
			}
			synctest.Test(t, func(t *testing.T) {
				e := &env.Env{FS: vfs.NewMem(), Wall: func() time.Time { return date }}
				_, err := Restore(t.Context(), e, "/data", []io.ReadSeeker{bytes.NewReader(file)}, &RestoreOptions{AllowMissing: true})
				if err != nil && !errors.Is(err, ErrBad) && !errors.Is(err, base.ErrInvalid) {
					t.Fatalf("Restore: got %v, want ErrBad or ErrInvalid", err)
				}
			})
		}
	})
}
