package procs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
)

// diskSize is the size of a node's disk. The disk is a tmpfs, so only its used part takes memory.
const diskSize = 1 << 30

// isolated gives each node a namespace with a disk. A router in one more namespace connects them
// and holds the firewall. Node i is in the subnet 10.77.i.0/24, behind the router's interface ni.
type isolated struct {
	mount  string // where each namespace mounts its own disk
	router *namespace
	nodes  []*namespace
	moves  []int          // by node: how often its address has changed
	relays map[int]*relay // by node, while its links are degraded
}

// Isolated creates machines in private namespaces, whose disks are mounted at the directory. It
// needs the right to create namespaces (see AsRoot), and the tools ip and nft.
func Isolated(dir string, nodes int) (Machines, error) {
	router, err := newNamespace()
	if err != nil {
		return nil, err
	}
	m := &isolated{mount: dir, router: router, moves: make([]int, nodes), relays: map[int]*relay{}}
	if err := m.create(nodes); err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

func (m *isolated) create(nodes int) error {
	if err := m.router.do(func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) }); err != nil {
		return err
	}
	if err := m.router.nft("add table ip lab\nadd chain ip lab faults { type filter hook forward priority 0; }\n"); err != nil {
		return err
	}
	for i := range nodes {
		ns, err := newNamespace()
		if err != nil {
			return err
		}
		m.nodes = append(m.nodes, ns)
		if err := m.router.ip("link add n%[1]d type veth peer name eth0 netns %[2]d\n"+
			"address add 10.77.%[1]d.1/24 dev n%[1]d\nlink set n%[1]d up\n", i, ns.thread); err != nil {
			return err
		}
		if err := errors.Join(m.configure(i), m.mountDisk(i, 0, diskSize)); err != nil {
			return err
		}
	}
	// Find out now whether the kernel can reject packets.
	return errors.Join(m.Reject(0, []int{1}), m.Heal())
}

// configure gives node i its current address.
func (m *isolated) configure(i int) error {
	return m.nodes[i].ip("link set lo up\nlink set eth0 up\naddress flush dev eth0\n"+
		"address add %s/24 dev eth0\nroute replace default via 10.77.%d.1\n", m.host(i), i)
}

func (m *isolated) host(i int) string { return fmt.Sprintf("10.77.%d.%d", i, 2+m.moves[i]%250) }

func (m *isolated) mountDisk(i int, flags uintptr, size uint64) error {
	return m.nodes[i].do(func() error {
		return os.NewSyscallError("mount", unix.Mount("tmpfs", m.mount, "tmpfs", flags, fmt.Sprint("size=", size)))
	})
}

func (m *isolated) Addr(i int) string { return m.host(i) + ":7400" }

func (m *isolated) Dir(int) string { return filepath.Join(m.mount, "data") }

func (m *isolated) Start(i int, cmd *exec.Cmd) error { return m.nodes[i].do(cmd.Start) }

func (m *isolated) Wipe(i int) error {
	return m.nodes[i].do(func() error { return os.RemoveAll(m.Dir(i)) })
}

func (m *isolated) Move(i int) error {
	m.moves[i]++
	return m.configure(i)
}

func (m *isolated) Faults(filled func(int)) []schedule.Fault {
	return append(schedule.NetworkFaults(m), schedule.DiskFaults(func(i int, on bool) error {
		if !on {
			return m.mountDisk(i, unix.MS_REMOUNT, diskSize)
		}
		filled(i)
		return m.fill(i)
	})...)
}

// fill shrinks the disk of node i to the size of its files.
func (m *isolated) fill(i int) (err error) {
	for range 100 { // The remount fails if the node has written more in the meantime.
		var s unix.Statfs_t
		if err := m.nodes[i].do(func() error { return unix.Statfs(m.mount, &s) }); err != nil {
			return os.NewSyscallError("statfs", err)
		}
		err = m.mountDisk(i, unix.MS_REMOUNT, max(s.Blocks-s.Bfree, 1)*uint64(s.Bsize))
		if !errors.Is(err, unix.EINVAL) {
			break
		}
	}
	return err
}

func (m *isolated) Drop(from, to []int) error { return m.router.nft(rules(from, to, "drop")) }

func (m *isolated) Reject(i int, peers []int) error {
	script := ""
	for _, action := range []string{"meta l4proto tcp reject with tcp reset", "reject"} {
		script += rules([]int{i}, peers, action) + rules(peers, []int{i}, action)
	}
	return m.router.nft(script)
}

func (m *isolated) Heal() error { return m.router.nft("flush chain ip lab faults\n") }

func (m *isolated) Close() {
	for _, r := range m.relays {
		r.close()
	}
	for _, ns := range append(m.nodes, m.router) {
		ns.close()
	}
}

// rules returns the commands that apply an action to the packets from one group to another.
func rules(from, to []int, action string) string {
	var b strings.Builder
	for _, i := range from {
		for _, k := range to {
			fmt.Fprintf(&b, "add rule ip lab faults iifname \"n%d\" oifname \"n%d\" %s\n", i, k, action)
		}
	}
	return b.String()
}
