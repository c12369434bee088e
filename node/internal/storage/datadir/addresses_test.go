package datadir

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/membership"
)

// The address book follows the cluster's members and keeps the last address of failed members. It
// drops members that left and ignores other clusters. Its size is bounded, but nodes with replicas
// always stay.
func TestAddresses_Merge(t *testing.T) {
	member := func(id, cluster string, s membership.State) membership.Member {
		return membership.Member{Record: membership.Record{ID: id, Cluster: cluster, Addr: "new-" + id}, State: s}
	}
	was := map[string]string{"a": "old-a", "b": "old-b", "c": "old-c", "d": "old-d", "e": "old-e", "h": "old-h", "i": "old-i"}
	members := []membership.Member{
		member("a", "x", membership.Suspect), member("b", "x", membership.Failed), member("c", "x", membership.Left),
		member("d", "y", membership.Alive), member("g", "", membership.Alive), member("self", "x", membership.Alive),
		member("h", "x", membership.Left),
	}
	got := MergeAddresses(was, members, "self", "x", []string{"h", "i"})
	want := map[string]string{"a": "new-a", "b": "new-b", "e": "old-e", "h": "new-h", "i": "old-i"}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("alone (-want +got):\n%s", d)
	}
	got = MergeAddresses(was, append(members, member("f", "x", membership.Alive)), "self", "x", []string{"h", "i"})
	want["f"] = "new-f"
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("with another one (-want +got):\n%s", d)
	}
	if was["a"] != "old-a" {
		t.Error("it changed what was given")
	}
	var many []membership.Member
	for i := range 3 * maxAddresses {
		many = append(many, member(fmt.Sprintf("n%04d", i), "x", membership.Alive))
	}
	got = MergeAddresses(map[string]string{}, many, "self", "x", []string{"n0000", "n0002"})
	if len(got) != maxAddresses || got["n0000"] == "" || got["n0002"] == "" {
		t.Errorf("of %d members %d are remembered, want %d with the founders", len(many), len(got), maxAddresses)
	}
	for i := range many[1:] {
		many[i].State = membership.Failed
	}
	got = MergeAddresses(got, many, "self", "x", []string{"n0000", "n0002"})
	if last := many[len(many)-1].ID; len(got) != maxAbsentAddresses+3 || got["n0000"] == "" || got["n0002"] == "" || got[last] == "" {
		t.Errorf("of %d members that failed, two with replicas, and one that lives %d are remembered, want %d", len(many)-1, len(got), maxAbsentAddresses+3)
	}
}

// The address file survives a restart and is written only after a change. A damaged file is treated
// as empty.
func TestAddresses_File(t *testing.T) {
	fs := vfs.NewMem()
	if err := fs.MkdirAll("/data", 0o755); err != nil {
		t.Fatal(err)
	}
	writes := 0
	count := errorfs.Wrap(fs, errorfs.InjectorFunc(func(o errorfs.Op) error {
		if o.Kind == errorfs.OpCreate {
			writes++
		}
		return nil
	}))
	st := &Dir{fs: count, dir: "/data"}
	a, err := LoadAddresses(st)
	if err != nil || a.Previous() != "" || len(a.Peers()) != 0 {
		t.Fatalf("no file: got %q, %v, %v", a.Previous(), a.Peers(), err)
	}
	peers := map[string]string{"id": "10.0.0.1:7400"}
	for range 3 {
		if err := a.Update("own:1", maps.Clone(peers)); err != nil {
			t.Fatal(err)
		}
	}
	if writes != 1 {
		t.Errorf("written %d times, want once", writes)
	}
	if a, err := LoadAddresses(st); err != nil || a.Previous() != "own:1" || !maps.Equal(a.Peers(), peers) {
		t.Errorf("loaded %q, %v, %v", a.Previous(), a.Peers(), err)
	}
	for _, content := range []string{"", "garbage", `{"peers": 7}`, `{"peers": {"id": "` + strings.Repeat("x", 2*maxAddressFileBytes) + `"}}`} {
		if err := writeSynced(fs, "/data/"+addrsFile, []byte(content)); err != nil {
			t.Fatal(err)
		}
		a, err := LoadAddresses(st)
		if err == nil || a.Previous() != "" || len(a.Peers()) != 0 {
			t.Errorf("%.20q: got %q, %v, %v, want nothing and an error", content, a.Previous(), a.Peers(), err)
		}
	}
}
