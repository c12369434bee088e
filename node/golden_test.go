package node

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/transport/memnet"
)

// goldenRecords is how many records a golden directory has: enough for snapshots and a log that was
// cut.
const goldenRecords = 60

// goldenLongValues returns the successive values of a record that directories have from format 2
// on. They are stored separately.
func goldenLongValues() []string {
	return []string{strings.Repeat("a", 1024), strings.Repeat("b", 1024)}
}

// writeGolden creates a node's directory with every kind of durable state and archives it.
func writeGolden(t *testing.T, file string) {
	t.Helper()
	m := newMachine(t, memnet.New(memnet.Options{}))
	start := func() *Node {
		e := m.env()
		e.SnapshotEntries, e.KeptEntries = 20, 2
		n, err := Open(env.With(t.Context(), e), Config{Name: "golden", Dir: "/data", Bind: memAddr(0), Bootstrap: 1, Shards: 1, Logger: hclog.NewNullLogger()})
		if err != nil {
			t.Fatal(err)
		}
		awaitReady(t, n)
		return n
	}
	n := start()
	s := n.ShardAt(1)
	for i := range goldenRecords {
		if _, err := s.Put(t.Context(), "k"+strconv.Itoa(i), []byte("v"+strconv.Itoa(i)), nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, value := range goldenLongValues() {
		if _, err := s.Put(t.Context(), "long", []byte(value), nil); err != nil {
			t.Fatal(err)
		}
	}
	_, err := s.RunOnce(t.Context(), "job", nil, func(context.Context, *Run) ([]byte, error) { return []byte("done"), nil })
	l, lerr := s.Lock(t.Context(), "lock", nil) // held to the end
	if err := errors.Join(err, lerr); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Put(t.Context(), "token", []byte(strconv.FormatUint(uint64(l.Token()), 10)), nil); err != nil {
		t.Fatal(err)
	}
	mustClose(t, n)
	mustClose(t, start()) // which makes tables of the database's log
	if err := os.WriteFile(file, m.archive(t), 0o644); err != nil {
		t.Fatal(err)
	}
}

// archive has all files of the machine.
func (m *machine) archive(t *testing.T) []byte {
	t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	add := func(name string, r io.ReadCloser, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		w, err := z.Create(strings.TrimPrefix(name, "/data/"))
		if err == nil {
			_, err = io.Copy(w, r)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	eachFile(t, "/data", m.fs.List, func(name string) (fs.FileInfo, error) { return m.fs.Stat(name) }, func(name string) {
		f, err := m.fs.Open(name)
		add(name, f, err)
	})
	eachFile(t, "/data/"+datadir.RaftDir, m.raft.List, m.raft.Stat, func(name string) {
		f, err := m.raft.Open(name)
		add(name, f, err)
	})
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// eachFile calls f for all files below dir.
func eachFile(t *testing.T, dir string, list func(string) ([]string, error), stat func(string) (fs.FileInfo, error), f func(name string)) {
	t.Helper()
	names, err := list(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		name = path.Join(dir, name)
		info, err := stat(name)
		switch {
		case err != nil:
			t.Fatal(err)
		case info.IsDir():
			eachFile(t, name, list, stat, f)
		default:
			f(name)
		}
	}
}

// readGolden is a machine with an archived directory.
func readGolden(t *testing.T, file string) *machine {
	t.Helper()
	z, err := zip.OpenReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	m := newMachine(t, memnet.New(memnet.Options{}))
	err = fs.WalkDir(z, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := fs.ReadFile(z, name)
		if err != nil {
			return err
		}
		name = path.Join("/data", name)
		var w io.WriteCloser
		if strings.HasPrefix(name, "/data/"+datadir.RaftDir+"/") {
			err = m.raft.MkdirAll(path.Dir(name), 0o755)
			if err == nil {
				w, err = m.raft.Create(name)
			}
		} else {
			err = m.fs.MkdirAll(path.Dir(name), 0o755)
			if err == nil {
				w, err = m.fs.Create(name, vfs.WriteCategoryUnspecified)
			}
		}
		if err != nil {
			return err
		}
		_, err = w.Write(b)
		return errors.Join(err, w.Close())
	})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// A directory of every store format opens with its records, completed jobs and tokens, and the node
// keeps working. UPDATE_GOLDEN writes the archive of a new format and never replaces an archive.
func TestState_Golden(t *testing.T) {
	for format := 1; format <= fsm.Version; format++ {
		file := "testdata/v" + strconv.Itoa(format) + ".zip"
		synctest.Test(t, func(t *testing.T) {
			if _, err := os.Stat(file); os.Getenv("UPDATE_GOLDEN") != "" && format == fsm.Version && errors.Is(err, os.ErrNotExist) {
				writeGolden(t, file)
			}
			m := readGolden(t, file)
			for range 2 {
				n := m.open(t, memAddr(0), nil)
				awaitReady(t, n)
				useGolden(t, n.ShardAt(1))
				if format >= 2 {
					useGoldenLongValues(t, n.ShardAt(1))
				}
				if err := (inspector{n}).Scan(); err != nil {
					t.Error(err)
				}
				mustClose(t, n)
			}
		})
	}
}

func useGoldenLongValues(t *testing.T, s *Shard) {
	t.Helper()
	var got []string
	for e, err := range s.History(t.Context(), "long") {
		if err != nil {
			t.Fatal(err)
		}
		got = slices.Insert(got, 0, string(e.Record.Value))
	}
	if want := goldenLongValues(); !slices.Equal(got, want) {
		t.Errorf("history of the long record: got %.5q, want %.5q", got, want)
	}
}

// useGolden finds in a shard what writeGolden put there, and locks and writes on.
func useGolden(t *testing.T, s *Shard) {
	t.Helper()
	for i := range goldenRecords {
		r, err := s.Get(t.Context(), "k"+strconv.Itoa(i))
		if want := "v" + strconv.Itoa(i); err != nil || string(r.Value) != want || r.Version != 1 {
			t.Errorf("k%d: got %q, version %d, %v, want %q, version 1", i, r.Value, r.Version, err, want)
		}
	}
	got, err := s.RunOnce(t.Context(), "job", nil, func(context.Context, *Run) ([]byte, error) { return nil, errors.New("it runs again") })
	if !errors.Is(err, ErrAlreadyDone) || string(got) != "done" {
		t.Errorf("job: got %q, %v, want its result and ErrAlreadyDone", got, err)
	}
	r, err := s.Get(t.Context(), "token")
	if err != nil {
		t.Fatal(err)
	}
	old, err := strconv.ParseUint(string(r.Value), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	l, err := s.Lock(t.Context(), "lock", nil)
	if err != nil || uint64(l.Token()) <= old {
		t.Fatalf("lock: got %v, want a token above %d", err, old)
	}
	if _, err := s.Put(t.Context(), "token", []byte(strconv.FormatUint(uint64(l.Token()), 10)), nil); err != nil {
		t.Error(err)
	}
}
