//go:build integration

package storage

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// No crash is mistaken for damage, whatever unsynced data survives. This includes crashes while
// logs are recycled, manifests are replaced and the store is opened.
func TestCheckSynced_Crashes(t *testing.T) {
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 104))
		disk := vfs.NewCrashableMem()
		for range 4 {
			disk = crashEverywhere(t, r, disk)
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		}
	}
}
