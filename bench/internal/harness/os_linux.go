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

// childAttr gives a process a group of its own, so that an interrupt on the terminal reaches the parent alone, which ends all. If
// the parent is killed, the kernel kills the process.
func childAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// cpuOf is the CPU time that a process has used, in all its threads: its clock has the number ^pid<<3 | 2, see clock_getcpuclockid(3).
func cpuOf(pid int) (time.Duration, error) {
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid)<<3|2, &t); err != nil {
		return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// memoryOf is the resident memory of a process, without the pages of files that the kernel could drop.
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

// WrittenTo is how many bytes the block device of dir has been sent, by anybody; 0 if it has none of its own, as with overlay and btrfs. The count of a process in /proc will not do:
// it rises by a whole folio of the page cache, 256 KiB in the store's log, when one block of that is written.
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

// onDisk says what file system dir is on, and whether that keeps anything.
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
