package procs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
)

// lowDiskFree is the free space of a nearly full disk. A node's threshold is a twentieth.
const lowDiskFree = diskSize / 25

var _ schedule.Hardware = (*isolated)(nil)

// DegradeLinks routes the traffic between node i and the router through a relay. The routes are more
// specific than the usual ones, and vanish with the relay's devices. Connections survive both changes.
func (m *isolated) DegradeLinks(i int, delay time.Duration, loss float64) error {
	if r := m.relays[i]; r != nil {
		r.close()
		delete(m.relays, i)
	}
	if delay == 0 && loss == 0 {
		return nil
	}
	device := fmt.Sprint("relay", i)
	inner, err := m.nodes[i].tun(device)
	if err != nil {
		return err
	}
	outer, err := m.router.tun(device)
	if err != nil {
		return errors.Join(err, inner.Close())
	}
	m.relays[i] = &relay{a: inner, b: outer, delay: delay, loss: loss}
	m.relays[i].start()
	return errors.Join(
		m.nodes[i].ip("link set %[1]s up\nroute add 10.77.0.0/16 dev %[1]s src %[2]s\n", device, m.host(i)),
		m.router.ip("link set %[1]s up\nroute add %[2]s/32 dev %[1]s\n", device, m.host(i)),
	)
}

// tun creates a tun device in the namespace. Closing the file removes the device.
func (ns *namespace) tun(name string) (device *os.File, err error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	err = ns.do(func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != nil {
			return fmt.Errorf("delay and loss need access to /dev/net/tun: %w", err)
		}
		if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
			return errors.Join(fmt.Errorf("create a tun device: %w", err), unix.Close(fd))
		}
		device = os.NewFile(uintptr(fd), name)
		return nil
	})
	return device, err
}

// LowDisk sizes a file beside the data of node i so that lowDiskFree remains, or empties that file.
func (m *isolated) LowDisk(i int, on bool) error {
	return m.nodes[i].do(func() error {
		ballast, err := os.OpenFile(filepath.Join(m.mount, "ballast"), os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		defer ballast.Close()
		if !on {
			return ballast.Truncate(0)
		}
		var disk unix.Statfs_t
		info, err := ballast.Stat()
		if err := errors.Join(err, os.NewSyscallError("statfs", unix.Statfs(m.mount, &disk))); err != nil {
			return err
		}
		surplus := int64(disk.Bavail*uint64(disk.Bsize)) - lowDiskFree
		if surplus <= 0 {
			return ballast.Truncate(max(info.Size()+surplus, 0))
		}
		return allocate(ballast, info.Size(), info.Size()+surplus)
	})
}

// allocate allocates a range of a file. It takes small steps, because a signal undoes a step.
func allocate(f *os.File, from, to int64) error {
	const step = 4 << 20
	for from < to {
		if err := unix.Fallocate(int(f.Fd()), 0, from, min(step, to-from)); err == nil {
			from += step
		} else if !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("fallocate", err)
		}
	}
	return nil
}
