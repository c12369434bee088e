//go:build integration

package check

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"
)

// connect gives the pod a network namespace with its address.
func (w *podWorker) connect() error {
	return errors.Join(
		ip("netns add %s", w.ip),
		ip("link add %[1]s master %[2]s up type veth peer name eth0 netns %[1]s", w.ip, bridge),
		ip("-n %[1]s address add %[1]s/16 dev eth0", w.ip),
		ip("-n %s link set eth0 up", w.ip),
		ip("-n %s link set lo up", w.ip),
	)
}

func ip(format string, args ...any) error {
	line := fmt.Sprintf(format, args...)
	if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", line, err, out)
	}
	return nil
}

func (w *podWorker) root() string { return sandboxPath("pods", w.ip, "root") }

// mount builds the pod's read-only root directory. As in the image, its only program is /app.
func (w *podWorker) mount(ctx context.Context) error {
	bind := func(source, path string) error {
		target := filepath.Join(w.root(), path)
		return errors.Join(os.MkdirAll(target, 0o755), syscall.Mount(source, target, "", syscall.MS_BIND, ""))
	}
	program := filepath.Join(w.root(), "app")
	err := errors.Join(
		os.MkdirAll(w.root(), 0o755),
		syscall.Mount("tmpfs", w.root(), "tmpfs", 0, ""),
		os.WriteFile(program, nil, 0o755),
		syscall.Mount(sandboxPath("app"), program, "", syscall.MS_BIND, ""),
		bind("/proc", "/proc"),
		bind(sandboxPath(w.k.namespace, "etc"), "/etc"),
	)
	if err != nil {
		return err
	}
	for _, m := range w.container.VolumeMounts {
		i := slices.IndexFunc(w.pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })
		dir, err := w.volume(ctx, w.pod.Spec.Volumes[i])
		if err != nil {
			return err
		}
		if err := bind(dir, m.MountPath); err != nil {
			return err
		}
	}
	return syscall.Mount("", w.root(), "", syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, "")
}

// volume returns the directory of a volume. Only that of a claim is ever used by a second pod.
func (w *podWorker) volume(ctx context.Context, v corev1.Volume) (dir string, err error) {
	dir = sandboxPath("pods", w.ip, "volumes", v.Name)
	var secret corev1.Secret
	switch {
	case v.PersistentVolumeClaim != nil:
		var claim corev1.PersistentVolumeClaim
		err = w.k.api.do(ctx, "GET", w.k.path("persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName), nil, &claim)
		dir = sandboxPath("volumes", claim.Spec.VolumeName)
	case v.Secret != nil:
		err = w.k.api.do(ctx, "GET", w.k.path("secrets/"+v.Secret.SecretName), nil, &secret)
	case v.EmptyDir == nil:
		err = fmt.Errorf("the stand-in does not support the volume %s", v.Name)
	}
	err = errors.Join(err, os.MkdirAll(dir, 0o755))
	for name, value := range secret.Data {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), value, os.FileMode(*v.Secret.DefaultMode)))
	}
	return dir, err
}

// command returns a command that runs /app inside the pod, with the container's variables.
func (w *podWorker) command(ctx context.Context, args ...string) (*exec.Cmd, error) {
	cmd := exec.CommandContext(ctx, "nsenter", "--net=/run/netns/"+w.ip, "--root="+w.root(), "--wd="+w.root(), "/app")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Linux gives each session its own share of the processors.
	cmd.Env = []string{"HOSTNAME=" + w.pod.Name}
	var references []string
	for _, e := range w.container.Env {
		value, err := w.variable(ctx, e)
		if err != nil {
			return nil, fmt.Errorf("variable %s: %w", e.Name, err)
		}
		cmd.Env = append(cmd.Env, e.Name+"="+value)
		references = append(references, "$("+e.Name+")", value)
	}
	for _, arg := range args {
		cmd.Args = append(cmd.Args, strings.NewReplacer(references...).Replace(arg))
	}
	return cmd, nil
}

func (w *podWorker) variable(ctx context.Context, e corev1.EnvVar) (string, error) {
	switch from := e.ValueFrom; {
	case from == nil:
		return e.Value, nil
	case from.FieldRef != nil:
		fields := map[string]string{"metadata.name": w.pod.Name, "status.podIP": w.ip}
		for name, value := range w.pod.Labels {
			fields["metadata.labels['"+name+"']"] = value
		}
		return fields[from.FieldRef.FieldPath], nil
	case from.ConfigMapKeyRef != nil:
		ref := from.ConfigMapKeyRef
		var config corev1.ConfigMap
		err := w.k.api.do(ctx, "GET", w.k.path("configmaps/"+ref.Name), nil, &config)
		if errors.Is(err, errNotFound) && ref.Optional != nil && *ref.Optional {
			return "", nil
		}
		return config.Data[ref.Key], err
	}
	return "", errors.New("the stand-in does not support its source")
}
