package strain

import (
	"fmt"
	"os/exec"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Start replaces cmd.Start, as proc.Options.Start. It needs Linux 5.19, but no privileges.
//
// The child inherits a seccomp filter that makes each sync wait for this process's permission; see
// seccomp_unotify(2). Unlike a tracer, the filter leaves the child's signals alone, and Go preempts
// goroutines with signals.
func (d *Disk) Start(cmd *exec.Cmd) error {
	started := make(chan error)
	go func() { // Stops when the child has exited.
		runtime.LockOSThread() // The filter cannot be removed, so the thread ends with the goroutine.
		listener, err := interceptSyncs()
		if err != nil {
			started <- fmt.Errorf("slow syncs need the seccomp notifications of Linux 5.19: %w", err)
			return
		}
		defer unix.Close(listener)
		if cmd.SysProcAttr == nil {
			cmd.SysProcAttr = &syscall.SysProcAttr{}
		}
		var child int
		cmd.SysProcAttr.PidFD = &child
		err = cmd.Start()
		started <- err
		if err == nil {
			defer unix.Close(child)
			d.delaySyncs(listener, child)
		}
	}()
	return <-started
}

// interceptSyncs installs the filter on this thread, and returns the descriptor of its notifications.
func interceptSyncs() (int, error) {
	const load, equal, result = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ, unix.BPF_RET
	filter := []unix.SockFilter{
		{Code: load}, // the number of the system call
		{Code: equal, K: unix.SYS_FSYNC, Jt: 2},
		{Code: equal, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: result, K: unix.SECCOMP_RET_ALLOW},
		{Code: result, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	// Without the second flag, each signal would restart the sync and its delay.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return int(listener), nil
}

// notification and response are the kernel's seccomp_notif and seccomp_notif_resp.
type (
	notification struct {
		id uint64
		_  [72]byte
	}
	response struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

// delaySyncs lets each sync continue after the delay, until the child exits. It waits with ppoll,
// because Go's timers may be a millisecond late.
func (d *Disk) delaySyncs(listener, child int) {
	due := map[uint64]time.Time{} // by notification
	for {
		wait := time.Hour
		for id, at := range due {
			if left := time.Until(at); left > 0 {
				wait = min(wait, left)
				continue
			}
			delete(due, id)
			ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, &response{id: id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE})
		}
		timeout := unix.NsecToTimespec(int64(wait))
		ready := []unix.PollFd{{Fd: int32(child), Events: unix.POLLIN}, {Fd: int32(listener), Events: unix.POLLIN}}
		_, _ = unix.Ppoll(ready, &timeout, nil) // After an interruption, nothing is ready.
		if ready[0].Revents != 0 {
			return
		}
		var n notification
		if ready[1].Revents&unix.POLLIN != 0 && ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, &n) {
			due[n.id] = time.Now().Add(time.Duration(d.delay.Load()))
		}
	}
}

// ioctl reports whether a request succeeded. It fails if the thread that synced no longer waits.
func ioctl[T notification | response](listener int, request uintptr, argument *T) bool {
	for {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), request, uintptr(unsafe.Pointer(argument))); errno != unix.EINTR {
			return errno == 0
		}
	}
}
