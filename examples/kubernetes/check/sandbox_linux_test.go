//go:build integration

package check

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

const (
	sandboxVariable = "OARLOCK_SANDBOX" // the working directory of the test inside the sandbox
	bridge          = "pods"
	bridgeAddr      = "10.244.0.1"
)

// runInSandbox runs the test again in new user, network, mount and process namespaces. The test then
// cannot reach or change the machine's network, and all its processes and mounts end with it.
func runInSandbox(t *testing.T) {
	for _, program := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "ip", "nsenter"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Fatalf("%s is missing: install iproute2 and util-linux, and conda-forge's kubernetes-server, "+
				"kubernetes-client and etcd, for example with PATH=$(.ci/conda kubernetes):$PATH", program)
		}
	}
	dir := t.TempDir()
	if program := os.Getenv("OARLOCK_PROGRAM"); program != "" {
		run(t, "cp", program, filepath.Join(dir, "app"))
	} else {
		run(t, "env", "CGO_ENABLED=0", "go", "-C", "..", "build", "-o", filepath.Join(dir, "app"), ".")
	}
	logs, err := os.MkdirTemp("", "oarlock-kubernetes.")
	must(t, err)
	must(t, os.Symlink(logs, filepath.Join(dir, "logs")))
	t.Logf("The logs are in %s.", logs)

	skip := "^TestPods$|^TestCompose_"
	if more := flag.Lookup("test.skip").Value.String(); more != "" {
		skip += "|" + more
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v",
		"-test.run="+flag.Lookup("test.run").Value.String(), "-test.skip="+skip)
	cmd.Env = []string{sandboxVariable + "=" + dir, "HOME=" + dir, "PATH=" + os.Getenv("PATH")}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		Pdeathsig:   syscall.SIGKILL,
	}
	if err := cmd.Start(); err != nil {
		t.Fatalf("the test needs permission to create user namespaces: %v", err)
	}
	must(t, cmd.Wait())
}

// inSandbox reports whether runInSandbox has started this process.
func inSandbox() bool { return os.Getpid() == 1 && os.Getenv(sandboxVariable) != "" }

// sandboxPath returns a path below the sandbox's working directory.
func sandboxPath(parts ...string) string {
	return filepath.Join(os.Getenv(sandboxVariable), filepath.Join(parts...))
}

// prepareSandbox creates the network of the pods.
func prepareSandbox(t *testing.T) {
	must(t, syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""))
	must(t, syscall.Mount("proc", "/proc", "proc", 0, ""))
	must(t, syscall.Mount("tmpfs", "/run", "tmpfs", 0, "")) // for the names of network namespaces
	run(t, "ip", "link", "set", "lo", "up")
	// Without an address of its own, a bridge changes its address as pods come and go.
	run(t, "ip", "link", "add", bridge, "address", "02:00:00:00:00:01", "up", "type", "bridge")
	run(t, "ip", "address", "add", bridgeAddr+"/16", "dev", bridge)
	run(t, "ip", "netns", "add", "first") // prepares /run/netns before pods start concurrently
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return string(out)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openLog opens a file in the folder that outlives the test.
func openLog(name string) (*os.File, error) {
	return os.OpenFile(sandboxPath("logs", name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
}
