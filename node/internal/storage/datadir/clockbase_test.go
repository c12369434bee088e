package datadir

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// Release 0.6.0 refuses a directory exactly while its replicas lack their base. This release opens it.
func TestDir_Save_ClockGuard(t *testing.T) {
	id := uuid.NewString()
	set := &wire.ReplicaSet{Replicas: []*wire.Replica{{Id: 1, Node: id}}}
	plan := &wire.Plan{Id: "plan", Cluster: "cluster", Format: 6, Shards: 1, Nodes: []string{id}, Sets: []*wire.ReplicaSet{set, set}, Restored: &wire.Restored{Base: 1 << 60}}
	for name, test := range map[string]struct {
		state       State
		wantRefused bool
	}{
		"Accepted": {State{ID: id, Plan: plan}, true},
		"Founded":  {State{ID: id, Plan: plan, Founded: true, Newest: 6}, true},
		"Started":  {State{ID: id, Plan: plan, Founded: true, Newest: 6, Started: true}, false},
		"Joined":   {State{ID: uuid.NewString(), Plan: plan, Founded: true, Newest: 6}, false},
	} {
		d := &Dir{fs: vfs.Default, dir: t.TempDir(), state: test.state}
		if err := d.save(); err != nil {
			t.Fatal(err)
		}
		var stored State
		file, _ := os.ReadFile(d.Path(IdentityFile)) // An empty file fails below.
		if err := json.Unmarshal(file, &stored); err != nil || stored.Newest > 6 != test.wantRefused {
			t.Errorf("%s: got the stored format %d, %v, want a refusal by release 0.6.0: %v", name, stored.Newest, err, test.wantRefused)
		}
		if err := d.load(); err != nil || d.state.Newest != test.state.Newest {
			t.Errorf("%s: got format %d, %v after loading, want %d", name, d.state.Newest, err, test.state.Newest)
		}
	}
}
