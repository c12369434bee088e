//go:build integration

package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/node"
)

// watchDisks sets nodetest.Options.Env, whose argument has a type that this package cannot name. The result has the
// file system of each node's latest start.
func watchDisks[E any](hook *func(int, *E)) map[int]vfs.FS {
	disks := map[int]vfs.FS{}
	*hook = func(i int, e *E) { disks[i] = reflect.ValueOf(e).Elem().FieldByName("FS").Interface().(vfs.FS) }
	return disks
}

// flipBit crashes a node, and flips a bit in the log or the manifest of its database. The node must then rebuild
// itself, refuse to start, or have lost nothing. Tables are spared, because the workloads take every finding of
// Verify for a violation.
func (op operator) flipBit() schedule.Fault {
	var former string
	return schedule.Fault{Name: "flip-bit", Alone: true, Inject: func(t schedule.Target) (string, error) {
		former = op.log.NodeID(t.Node)
		op.Kill(t.Node)
		op.c.Close(t.Node) // waits until the crashed node has let go of its files
		return flipInDatabase(op.disks[t.Node], t.Rand)
	}, Heal: func(t schedule.Target) error {
		switch err := op.c.TryRestart(t.Node); {
		case errors.Is(err, node.ErrDirUnusable): // The cluster allows one rebuild a day, so the runbook applies.
			op.t.Logf("node %d refuses to start: %v", t.Node, err)
			op.processes++
			return op.Wipe(t.Node)
		case err != nil:
			return err
		case op.c.Node(t.Node).ID() != former:
			op.t.Logf("node %d has rebuilt itself", t.Node)
			op.members[t.Node].replaces = former
		}
		op.runWorkloads(t.Node)
		return nil
	}}
}

// flipInDatabase damages the newest log or the newest manifest, and says where.
func flipInDatabase(disk vfs.FS, r *rand.Rand) (string, error) {
	const dir = "/data/state/"
	names, err := disk.List(dir)
	if err != nil {
		return "", err
	}
	part := pick(r, ".log", "MANIFEST-")
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, part) || strings.HasPrefix(name, "marker") })
	name := slices.Max(names)
	f, err := disk.OpenReadWrite(dir+name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return "nowhere", err
	}
	b, offset := []byte{0}, r.Int64N(info.Size())
	if _, err := f.ReadAt(b, offset); err != nil {
		return "", err
	}
	_, err = f.WriteAt([]byte{b[0] ^ 1<<r.IntN(8)}, offset)
	return fmt.Sprintf("at byte %d of %s", offset, name), err
}
