package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/node"
)

const (
	processes  = 3
	keys       = 300
	serviceDir = "bench/forward/service"
)

// build builds the service against a release, or against the working tree if release is empty.
func build(ctx context.Context, dir, release string) (binary string, err error) {
	root, err := output(ctx, "go", "list", "-m", "-f", "{{.Dir}}")
	if err != nil {
		return "", err
	}
	files, err := filepath.Glob(filepath.Join(root, serviceDir, "*.go"))
	if err == nil && release != "" {
		root, err = output(ctx, filepath.Join(root, ".ci", "checkout"), release)
	}
	if err != nil {
		return "", err
	}
	binary = filepath.Join(dir, "service"+release)
	// Files that are named on the command line import the module of the working directory.
	_, err = output(ctx, "go", append([]string{"build", "-C", root, "-o", binary}, files...)...)
	return binary, err
}

func output(ctx context.Context, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%v: %w", cmd, err)
	}
	return strings.TrimSpace(string(out)), nil
}

// A fleet is a cluster of the service, with a secret.
type fleet struct {
	dir, secret            string
	cluster, http, proxies []string // addresses
	running                [processes]*proc.Process
	exitCodes              [processes]int
}

// startFleet returns once all tasks answer. The caller must call kill, also after an error.
func startFleet(ctx context.Context, binary string) (*fleet, error) {
	f := &fleet{dir: binary + ".data", secret: string(node.GenerateSecret())}
	ports, err := proc.FreePorts(3 * processes)
	if err := cmp.Or(err, os.Mkdir(f.dir, 0o700)); err != nil {
		return f, err
	}
	for own := range slices.Chunk(ports, 3) {
		f.cluster = append(f.cluster, proc.Loopback(own[0]))
		f.http = append(f.http, proc.Loopback(own[1]))
		f.proxies = append(f.proxies, proc.Loopback(own[2]))
	}
	for i := range processes {
		if err := f.start(ctx, i, binary); err != nil {
			return f, err
		}
	}
	for i := range processes {
		if err := awaitReady(ctx, f.http[i], f.running[i]); err != nil {
			return f, err
		}
	}
	return f, f.addKeys(ctx)
}

func (f *fleet) start(ctx context.Context, i int, binary string) (err error) {
	name := strconv.Itoa(i)
	cmd := exec.CommandContext(ctx, binary, "--name", name, "--index", name, "--dir", filepath.Join(f.dir, name),
		"--bind", f.cluster[i], "--join", strings.Join(f.cluster, ","), "--bootstrap=3", "--shutdown-delay=2s",
		"--http", f.http[i], "--listen=127.0.0.1:0", "--proxies", strings.Join(f.proxies, ","))
	cmd.Env = append(proc.Environ(), "OARLOCK_SECRET="+f.secret)
	f.running[i], err = proc.Start(cmd, proc.Options{
		Log:    filepath.Join(f.dir, name+".log"),
		Exited: func(state *os.ProcessState) { f.exitCodes[i] = state.ExitCode() },
	})
	return err
}

func awaitReady(ctx context.Context, addr string, p *proc.Process) error {
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		_, err := fetch(ctx, http.MethodGet, "http://"+addr+"/readyz", nil)
		if err == nil {
			return nil
		}
		select {
		case <-p.Done():
			return fmt.Errorf("%s has exited%s", addr, p.LogTail())
		default:
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return fmt.Errorf("%s is not ready: %w%s", addr, err, p.LogTail())
		}
	}
}

func (f *fleet) addKeys(ctx context.Context) error {
	var group errgroup.Group
	group.SetLimit(32)
	for k := range 2 * keys {
		group.Go(func() error { // Stops with its requests.
			url := fmt.Sprint(f.url([]string{"shards", "pool"}[k%2]), "/", k/2)
			_, putErr := fetch(ctx, http.MethodPut, url, nil)
			_, err := fetch(ctx, http.MethodGet, url+"/short", nil)
			return cmp.Or(putErr, err)
		})
	}
	return group.Wait()
}

// url returns the prefix of a route on the first process.
func (f *fleet) url(route string) string {
	if route == "proxy" {
		return "http://" + f.proxies[0] + "/proxy"
	}
	return "http://" + f.http[0] + "/" + route
}

func (f *fleet) kill() {
	for _, p := range f.running {
		if p != nil {
			p.Kill()
		}
	}
}

// fetch reads a response, which must have status 200, and returns the beginning of its body.
func fetch(ctx context.Context, method, url string, body []byte) (string, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, 1000))
	if res.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s %s: %s: %s", method, url, res.Status, text)
	}
	_, restErr := io.Copy(io.Discard, res.Body)
	return string(text), cmp.Or(err, restErr)
}
