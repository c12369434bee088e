package raft

import (
	"io"
	"path/filepath"
	"slices"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
	raftvfs "github.com/lni/vfs"
)

// writeRecord creates a log in dragonboat's layout: a record, and a folder named after the host.
func writeRecord(t *testing.T, fs raftvfs.FS, dir, host string) {
	t.Helper()
	if err := fs.MkdirAll(filepath.Join(dir, host, "00000000000000000007"), 0o755); err != nil {
		t.Fatal(err)
	}
	status := raftpb.RaftDataStatus{Hostname: host, DeploymentId: 7}
	body, err := status.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	if err := writeFile(fs, filepath.Join(dir, flagFile), append(flagHash(body), body...)); err != nil {
		t.Fatal(err)
	}
}

// recorded returns the host name in the record.
func recorded(t *testing.T, fs raftvfs.FS, dir string) string {
	t.Helper()
	f, err := fs.Open(filepath.Join(dir, flagFile))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	var s raftpb.RaftDataStatus
	if err := s.Unmarshal(b[8:]); err != nil || s.DeploymentId != 7 {
		t.Fatalf("record: %+v, %v", s, err)
	}
	return s.Hostname
}

// After a machine is renamed, even only in letter case, its log is found under the new name and
// dragonboat's record no longer has the old one. A second run changes nothing, and neither does a
// run on a machine that kept its name.
func TestAdoptHostname(t *testing.T) {
	for host, record := range map[string]string{"new": "", "old": "old", "OLD": "old"} {
		t.Run(host, func(t *testing.T) {
			fs := raftvfs.NewStrictMem()
			writeRecord(t, fs, "/raft", "old")
			for range 2 {
				if err := adoptHostname(fs, "/raft", host); err != nil {
					t.Fatalf("adopt %s: %v", host, err)
				}
			}
			names, err := fs.List("/raft")
			slices.Sort(names)
			want := []string{flagFile, host}
			slices.Sort(want)
			if err != nil || !slices.Equal(names, want) {
				t.Errorf("directory: got %v, %v, want %v", names, err, want)
			}
			if got := recorded(t, fs, "/raft"); got != record {
				t.Errorf("record: got %q, want %q", got, record)
			}
		})
	}
}

// A missing directory is not an error. A damaged record is, and so are logs from two machines.
func TestAdoptHostname_Unusual(t *testing.T) {
	fs := raftvfs.NewStrictMem()
	if err := adoptHostname(fs, "/none", "h"); err != nil {
		t.Errorf("missing directory: %v", err)
	}
	writeRecord(t, fs, "/two", "a")
	writeRecord(t, fs, "/two", "b")
	if err := adoptHostname(fs, "/two", "b"); err == nil {
		t.Error("logs of two machines: got nil, want an error")
	}
	writeRecord(t, fs, "/raft", "h")
	if err := writeFile(fs, "/raft/"+flagFile, []byte("not a record")); err != nil {
		t.Fatal(err)
	}
	if err := adoptHostname(fs, "/raft", "h"); err == nil {
		t.Error("damaged record: got nil, want an error")
	}
}
