//go:build nightly && linux

package nightly

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

const sandboxVariable = "OARLOCK_ETCD_SANDBOX"

// network gives each node a network namespace, and routes between them. The shell stays to reap orphans.
const network = `
mount -t tmpfs tmpfs /run
ip link set lo up
echo 1 >/proc/sys/net/ipv4/ip_forward
for i in 0 1 2; do
	ip netns add n$i
	ip link add n$i type veth peer name eth0 netns n$i
	ip addr add 10.97.$i.1/24 dev n$i
	ip link set n$i up
	ip -n n$i addr add 10.97.$i.2/24 dev eth0
	ip -n n$i link set lo up
	ip -n n$i link set eth0 up
	ip -n n$i route add default via 10.97.$i.1
done
"$@"
exit
`

// TestMain runs the tests in namespaces of their own. They reach no other host, their fixed ports are
// free, and no process outlives them.
func TestMain(m *testing.M) {
	if os.Getenv(sandboxVariable) != "" {
		os.Exit(m.Run())
	}
	if err := runInSandbox(); err != nil {
		fmt.Println("FAIL", err)
		os.Exit(1)
	}
}

// runInSandbox builds the Go programs first, unless OARLOCK_PROGRAMS names a directory that has them.
func runInSandbox() error {
	dir, err := os.MkdirTemp("", "oarlock-etcd.")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	programs := cmp.Or(os.Getenv("OARLOCK_PROGRAMS"), dir)
	if programs == dir {
		if err := build(dir); err != nil {
			return err
		}
	}
	cmd := exec.Command("unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc", "bash", "-ec", network, "bash")
	cmd.Args = append(cmd.Args, os.Args...)
	cmd.Env = []string{sandboxVariable + "=1", "HOME=" + dir, "PATH=" + programs + ":" + os.Getenv("PATH")}
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

func build(dir string) error {
	for name, pkg := range map[string]string{
		"oarlock-etcd": "github.com/oarlock/oarlock/node/etcdapi/cmd/oarlock-etcd",
		"etcd":         "go.etcd.io/etcd/server/v3",
		"etcdctl":      "go.etcd.io/etcd/etcdctl/v3",
	} {
		if out, err := exec.Command("go", "build", "-o", filepath.Join(dir, name), pkg).CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w: %s", name, err, out)
		}
	}
	return nil
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t testing.TB, what string, try func() error) {
	t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	again := time.Tick(200 * time.Millisecond)
	for err := try(); err != nil; err = try() {
		if now := <-again; now.After(deadline) {
			t.Fatalf("waiting until %s: %v", what, err)
		}
	}
}

// start starts a program that runs until the test ends. A failed test shows the end of its output.
func start(t testing.TB, args ...string) *exec.Cmd {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	check(t, err)
	defer log.Close()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	check(t, cmd.Start())
	t.Cleanup(func() {
		stop(cmd, os.Kill)
		if out, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("%.60s:\n%s", cmd, out[max(0, len(out)-3000):])
		}
	})
	return cmd
}

// stop ignores errors, because the process may have ended before.
func stop(cmd *exec.Cmd, signal os.Signal) {
	_ = cmd.Process.Signal(signal)
	_ = cmd.Wait()
}
