//go:build integration && unix

package check

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// A composeService has the settings of compose.yaml that affect the process.
type composeService struct {
	Environment map[string]string
	Volumes     []string
	Healthcheck struct{ Test []string }
}

func composeServices(t *testing.T) map[string]composeService {
	t.Helper()
	data, err := os.ReadFile("../compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Services map[string]composeService }
	if err := yaml.Unmarshal(data, &file); err != nil || len(file.Services) != 3 {
		t.Fatalf("got %d services, %v, want 3", len(file.Services), err)
	}
	return file.Services
}

// Compose accepts the file. This needs no engine.
func TestCompose_Config(t *testing.T) {
	if _, err := exec.LookPath("docker-compose"); err != nil {
		t.Skip("install docker-compose, for example with PATH=$(.ci/conda compose):$PATH")
	}
	cmd := exec.Command("docker-compose", "--file=../compose.yaml", "config", "--quiet")
	cmd.Env = append(os.Environ(), "APP_SECRET=secret", "APP_TOKEN=token")
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("got %v and %q, want no error and no warning", err, out)
	}
}

// The image's user owns /tmp, and the directory from which each new volume takes its owner.
func TestCompose_ImageIsWritable(t *testing.T) {
	image, err := os.ReadFile("../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	paths := []string{"/tmp"}
	for name, s := range composeServices(t) {
		_, path, _ := strings.Cut(s.Volumes[0], ":")
		if dir := s.Environment["OARLOCK_DIR"]; filepath.Dir(dir) != path {
			t.Errorf("%s: the data is in %s, but the volume is at %s", name, dir, path)
		}
		paths = append(paths, path)
	}
	for _, path := range paths {
		pattern := `(?s)\nRUN mkdir [^\n]*/writable` + path + `\b.*--chown=65532:65532 /writable/ /\nUSER 65532:`
		if !regexp.MustCompile(pattern).Match(image) {
			t.Errorf("the image does not give %s to its user", path)
		}
	}
}

// The example forms a cluster with the file's variables, and passes the file's health check.
func TestCompose_Processes(t *testing.T) {
	program := buildExample(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	pods, _ := newPods(t, find[*appsv1.StatefulSet](t, "app"), strings.NewReplacer())
	secret := rand.Text() + rand.Text()
	services := composeServices(t)
	names := []string{"app-1", "app-2", "app-3"}
	command := func(i int, args ...string) *exec.Cmd {
		p := pods[i]
		local := strings.NewReplacer(
			"app-1:7400", pods[0].peer, "app-2:7400", pods[1].peer, "app-3:7400", pods[2].peer,
			":7400", p.peer, ":8400", p.admin, ":8080", p.http, "/data", p.root+"/data")
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env = []string{"OARLOCK_NAME=" + names[i]} // It stands for the host name.
		for name, value := range services[names[i]].Environment {
			cmd.Env = append(cmd.Env, name+"="+os.Expand(local.Replace(value), func(string) string { return secret }))
		}
		return cmd
	}
	for i := range names {
		cmd := command(i)
		cmd.Stderr = t.Output()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Wait() }) // ctx has killed the process by then.
	}
	for i, name := range names {
		pods[i].await(ctx, t, "/readyz")
		check := services[name].Healthcheck.Test[2:] // The first elements are CMD and the program.
		if out, err := command(i, check...).CombinedOutput(); err != nil {
			t.Errorf("%s: %q: %v\n%s", name, check, err, out)
		}
	}
	if out, err := command(0, "oarlock", "put", "greeting", "hello").CombinedOutput(); err != nil {
		t.Errorf("oarlock put: %v\n%s", err, out)
	}
}
