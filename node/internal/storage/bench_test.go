package storage

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
)

// BenchmarkGuard_Do measures a small unsynced write, called directly and through Do.
func BenchmarkGuard_Do(b *testing.B) {
	guard := NewGuard(hclog.NewNullLogger(), nil)
	db, err := pebble.Open("db", &pebble.Options{FS: vfs.NewMem(), Logger: guard})
	if err != nil {
		b.Fatal(err)
	}
	defer func() {
		if err := guard.Close(db.Close); err != nil {
			b.Error(err)
		}
	}()
	write := func() error { return db.Set([]byte("k"), []byte("v"), pebble.NoSync) }
	for name, do := range map[string]func(func() error) error{
		"alone": func(call func() error) error { return call() },
		"Do":    guard.Do,
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := do(write); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
