package procs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
)

// Machines provide each node with an address and a disk.
type Machines interface {
	// Addr returns the address that node i binds. Port 0 stands for any free port.
	Addr(i int) string
	// Dir returns the data directory of node i, as its process sees it.
	Dir(i int) string
	// Start starts a process on the machine of node i.
	Start(i int, cmd *exec.Cmd) error
	// Wipe empties the disk of node i.
	Wipe(i int) error
	// Move changes the address of node i.
	Move(i int) error
	// Faults returns the faults that the machines can inject. They call filled(i) before they fill
	// the disk of node i.
	Faults(filled func(i int)) []schedule.Fault
	// Close removes the machines. All processes must have ended.
	Close()
}

// Loopback runs all nodes on the host's loopback interface, with their data under the directory.
// It needs no privileges, and cannot partition the network or fill a disk.
func Loopback(dir string) Machines { return loopback(dir) }

type loopback string

func (loopback) Addr(int) string { return "127.0.0.1:0" }

func (l loopback) Dir(i int) string { return filepath.Join(string(l), strconv.Itoa(i)) }

func (loopback) Start(_ int, cmd *exec.Cmd) error { return cmd.Start() }

func (l loopback) Wipe(i int) error { return os.RemoveAll(l.Dir(i)) }

func (loopback) Move(int) error { return nil } // the next start picks a free port

func (loopback) Faults(func(int)) []schedule.Fault { return nil }

func (loopback) Close() {}
