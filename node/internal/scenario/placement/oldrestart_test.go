//go:build integration

package placement_test

import (
	"testing"
	"time"
)

// A restart delays the readiness of new nodes only while it is recent, although the new nodes see
// the restarted process for the first time.
func TestReady_AfterRestart(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3, shards: 1, ephemeral: true}, func(t *testing.T, f *fleet) {
		f.Kill(1)
		f.Restart(1)
		time.Sleep(4 * time.Minute)
		early := f.Add(nil)
		time.Sleep(45 * time.Second)
		if f.ready(early) {
			t.Error("a new node is ready after 45 s, although the restart is recent")
		}
		time.Sleep(15 * time.Second)
		began := time.Now()
		for _, i := range f.grow(2) {
			f.awaitProbe(i)
		}
		if took := time.Since(began); took > 40*time.Second {
			t.Errorf("five minutes after the restart, new nodes were ready after %v, want about 35 s", took)
		}
	})
}
