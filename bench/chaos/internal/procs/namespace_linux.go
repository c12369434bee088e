package procs

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// A namespace is a thread with a network namespace and a mount namespace of its own. Processes that
// the thread starts inherit both. The namespaces have no name, so the kernel removes them with their
// interfaces, rules and mounts when the thread and those processes have ended, even if the lab is
// killed. Everything that the lab configures runs on such a thread, and never touches the host.
type namespace struct {
	thread int
	calls  chan func()
}

func newNamespace() (*namespace, error) {
	ns := &namespace{calls: make(chan func())}
	entered := make(chan error)
	go ns.serve(entered) // stops at close
	return ns, <-entered
}

// serve runs the calls. Its thread stays locked, so the runtime ends the thread afterwards.
func (ns *namespace) serve(entered chan<- error) {
	runtime.LockOSThread()
	if unix.Gettid() == os.Getpid() { // The main thread never ends. Occupy it and use another.
		defer runtime.UnlockOSThread()
		other := make(chan error)
		go ns.serve(other) // stops at close
		entered <- <-other
		return
	}
	ns.thread = unix.Gettid()
	err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWNS)
	if err == nil { // Otherwise later mounts would propagate to the host.
		err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
	}
	if err != nil {
		entered <- fmt.Errorf("create a namespace: %w", err)
		return
	}
	entered <- nil
	for call := range ns.calls {
		call()
	}
}

// do calls f inside the namespace.
func (ns *namespace) do(f func() error) error {
	done := make(chan error)
	ns.calls <- func() { done <- f() }
	return <-done
}

// script runs a tool inside the namespace, with the script as its input.
func (ns *namespace) script(script, tool string, args ...string) error {
	path, err := exec.LookPath(tool)
	if err != nil { // An ordinary user often has no sbin in PATH.
		path, _ = exec.LookPath("/usr/sbin/" + tool)
		if path == "" {
			return err
		}
	}
	cmd := exec.Command(path, args...)
	cmd.Stdin, cmd.SysProcAttr = strings.NewReader(script), childAttributes()
	return ns.do(func() error {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", tool, err, bytes.TrimSpace(out))
		}
		return nil
	})
}

func (ns *namespace) ip(format string, args ...any) error {
	return ns.script(fmt.Sprintf(format, args...), "ip", "-batch", "-")
}

func (ns *namespace) nft(script string) error { return ns.script(script, "nft", "-f", "-") }

func (ns *namespace) close() { close(ns.calls) }

// childAttributes keep Ctrl-C from a child, and end the child with the lab even if it is paused.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// AsRoot makes cmd run as root of a new user namespace. That lets an ordinary user create network
// namespaces, and grants no rights on the host.
func AsRoot(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
		Pdeathsig:   syscall.SIGKILL,
	}
	return nil
}
