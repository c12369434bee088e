package harness

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// freeze stops a process without closing its connections.
func freeze(p *process) error { return p.Signal(syscall.SIGSTOP) }

// cpuOf returns the CPU time of all of a process's threads. The ID of that clock is ^pid<<3 | 2;
// see clock_getcpuclockid(3).
func cpuOf(pid int) (time.Duration, error) {
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid)<<3|2, &t); err != nil {
		return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// memoryOf returns a process's resident memory, excluding file pages that the kernel could drop.
func memoryOf(pid int) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(b)) {
		if value, ok := strings.CutPrefix(line, "RssAnon:"); ok {
			kb, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
			return kb << 10, err
		}
	}
	return 0, fmt.Errorf("process %d tells no memory", pid)
}

// WrittenTo returns the bytes that all processes have written to the block device of dir. It
// returns 0 if dir has no device of its own, as with overlay and btrfs. The per-process counter in
// /proc is unsuitable: writing one block raises it by a whole page cache folio, which is 256 KiB
// for the store's log.
func WrittenTo(dir string) int64 {
	var s unix.Stat_t
	if err := unix.Stat(dir, &s); err != nil {
		return 0
	}
	device := uint64(s.Dev) //nolint:unconvert // it has 32 bits on MIPS
	b, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	const writeSectors, sector = 6, 512 // the field and its unit: the kernel's Documentation/block/stat.rst
	fields := strings.Fields(string(b))
	if len(fields) <= writeSectors {
		return 0
	}
	n, _ := strconv.ParseInt(fields[writeSectors], 10, 64)
	return n * sector
}

func syncData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

// onDisk returns the type of dir's file system, and whether that file system is persistent.
func onDisk(dir string) (name string, lasts bool) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return "unknown", true
	}
	switch s.Type {
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		return "memory", false
	case unix.EXT4_SUPER_MAGIC:
		return "ext4", true
	case unix.XFS_SUPER_MAGIC:
		return "xfs", true
	case unix.BTRFS_SUPER_MAGIC:
		return "btrfs", true
	case unix.OVERLAYFS_SUPER_MAGIC:
		return "overlay", true
	}
	return fmt.Sprintf("%#x", s.Type), true
}

// procField is the first value of a field in a file of /proc, or "unknown".
func procField(file, field string) string {
	b, _ := os.ReadFile(file)
	for line := range strings.Lines(string(b)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == field {
			return strings.TrimSpace(value)
		}
	}
	return "unknown"
}
