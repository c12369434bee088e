//go:build integration && unix

package check

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// pod is the example's process, with loopback ports and a folder in place of a pod's own.
type pod struct {
	name, root, peer, http, admin string
}

// command runs the program with the container's environment, and its arguments unless args has any.
func (p pod) command(ctx context.Context, program, seeds string, c corev1.Container, args ...string) *exec.Cmd {
	local := strings.NewReplacer(
		"$(POD_NAME)", p.name, "$(POD_IP)]:7400", strings.Replace(p.peer, ":", "]:", 1),
		"app-peers:7400", seeds, ":7400", p.peer, ":8400", p.admin, ":8080", p.http,
		"/data", p.root+"/data", "/etc/oarlock", p.root)
	if args == nil {
		for _, arg := range c.Args {
			args = append(args, local.Replace(arg))
		}
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = []string{"OARLOCK_SHUTDOWN_DELAY=0s"} // There is no load balancer to wait for.
	for _, e := range c.Env {
		value := local.Replace(e.Value)
		if e.ValueFrom != nil && e.ValueFrom.ConfigMapKeyRef != nil {
			value = "3" // app-bootstrap
		}
		cmd.Env = append(cmd.Env, e.Name+"="+value)
	}
	return cmd
}

// newPods prepares the StatefulSet's pods, with its Secret after the given substitutions.
func newPods(t *testing.T, set *appsv1.StatefulSet, values *strings.Replacer) (pods []pod, seeds string) {
	t.Helper()
	secret := find[*corev1.Secret](t, set.Spec.Template.Spec.Volumes[0].Secret.SecretName)
	for key, value := range secret.StringData {
		secret.StringData[key] = values.Replace(value)
	}
	for i := range *set.Spec.Replicas {
		p := pod{name: fmt.Sprintf("%s-%d", set.Name, i), root: t.TempDir()}
		for _, addr := range []*string{&p.peer, &p.http, &p.admin} {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			*addr = l.Addr().String()
		}
		for name, value := range secret.StringData {
			if err := os.WriteFile(filepath.Join(p.root, name), []byte(value), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		pods, seeds = append(pods, p), seeds+","+p.peer
	}
	return pods, seeds[1:]
}

// await polls a route until it returns 200 or ctx ends, and returns the body.
func (p pod) await(ctx context.Context, t *testing.T, path string) string {
	t.Helper()
	for tick := time.Tick(100 * time.Millisecond); ; <-tick {
		var body []byte
		response, err := http.Get("http://" + p.admin + path)
		if err == nil {
			body, err = io.ReadAll(response.Body)
			response.Body.Close()
			if err == nil && response.StatusCode == http.StatusOK {
				return string(body)
			}
		}
		if ctx.Err() != nil {
			t.Fatalf("%s %s: got %q, error %v: %v", p.name, path, body, err, context.Cause(ctx))
		}
	}
}

func buildExample(t *testing.T) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "app")
	if out, err := exec.Command("go", "-C", "..", "build", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return program
}

// The example runs with the manifests' arguments, environment, Secret and probes.
func TestPods(t *testing.T) {
	program := buildExample(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	set := find[*appsv1.StatefulSet](t, "app")
	container := set.Spec.Template.Spec.Containers[0]

	pods, seeds := newPods(t, set, strings.NewReplacer())
	if out, err := pods[0].command(ctx, program, seeds, container).CombinedOutput(); err == nil || !strings.Contains(string(out), "at least 32") {
		t.Fatalf("with the Secret's placeholders: got %v, %q, want an error about the secret's length", err, out)
	}

	pods, seeds = newPods(t, set, strings.NewReplacer("${SECRET}", rand.Text()+rand.Text(), "${TOKEN}", rand.Text()+rand.Text()))
	running, exited := context.WithCancelCause(ctx) // ends with the first process
	defer exited(nil)
	var processes []*exec.Cmd
	var exits []func() error
	for _, p := range pods {
		cmd := p.command(ctx, program, seeds, container)
		cmd.Stderr = t.Output()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		wait := sync.OnceValue(cmd.Wait)
		go func() { exited(fmt.Errorf("%s has ended: %v", p.name, wait())) }() // Stops with the process.
		t.Cleanup(func() { wait() })                                           // ctx has killed the process by then
		processes, exits = append(processes, cmd), append(exits, wait)
	}
	for _, p := range pods {
		for _, probe := range []*corev1.Probe{container.LivenessProbe, container.ReadinessProbe} {
			p.await(running, t, probe.HTTPGet.Path)
		}
	}
	if body := pods[0].await(running, t, "/metrics"); !strings.Contains(body, "\noarlock_") {
		t.Errorf("/metrics has none of oarlock's metrics:\n%s", body)
	}
	if out, err := pods[0].command(ctx, program, seeds, container, "oarlock", "put", "greeting", "hello").CombinedOutput(); err != nil {
		t.Fatalf("oarlock put: %v\n%s", err, out)
	}
	if err := processes[0].Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := exits[0](); err != nil {
		t.Errorf("after SIGTERM: got %v, want exit code 0", err)
	}
	if out, err := pods[1].command(ctx, program, seeds, container, "oarlock", "get", "greeting").CombinedOutput(); err != nil || !strings.Contains(string(out), "hello") {
		t.Errorf("oarlock get: got %v, %q, want hello", err, out)
	}
}
