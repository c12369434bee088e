package supervise

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// descendants returns the processes of this session that match, or have an ancestor that does. A
// daemon has a session of its own, and is therefore left out.
func descendants(match func(process) bool) (found []process) {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return nil // /proc shows another namespace, in which the IDs mean other processes.
	}
	matched := map[int]bool{}
	var matches func(p process) bool
	matches = func(p process) bool {
		if _, seen := matched[p.pid]; !seen {
			matched[p.pid] = match(p)
			if !matched[p.pid] {
				parent, ok := readProcess(p.parent)
				matched[p.pid] = ok && matches(parent)
			}
		}
		return matched[p.pid]
	}
	own, _ := unix.Getsid(0)
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, _ := strconv.Atoi(e.Name())
		if session, _ := unix.Getsid(pid); pid == 0 || session != own {
			continue
		}
		if p, ok := readProcess(pid); ok && matches(p) {
			found = append(found, p)
		}
	}
	return found
}

func readProcess(pid int) (p process, ok bool) {
	// These are the numbers of the fields in proc_pid_stat(5). The name before them can hold any text.
	const state, parent, group, threads, exitCode = 3, 4, 5, 20, 52
	b, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if len(fields) <= exitCode-state {
		return p, false
	}
	number := func(field int) int {
		n, _ := strconv.Atoi(fields[field-state])
		return n
	}
	return process{
		pid: pid, parent: number(parent), group: number(group),
		zombie:  fields[0] == "Z" && number(threads) <= 1, // Other threads can outlive the first.
		stopped: fields[0] == "T", stoppedBy: syscall.Signal(number(exitCode)),
	}, true
}

// hasMark reports whether the process was started with some text in its environment.
func (p process) hasMark(mark string) bool {
	b, _ := os.ReadFile("/proc/" + strconv.Itoa(p.pid) + "/environ")
	return mark != "" && bytes.Contains(b, []byte(mark))
}
