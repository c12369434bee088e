package main

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// Measurements of what a library adds to an HTTP server.
const (
	binaryGrowth = "binary-growth"
	modules      = "modules"
	coldBuild    = "cold-build"
)

// built is the result of building a program with an empty cache.
type built struct {
	size    int64
	modules int
	took    time.Duration
}

// footprint builds a service alone, with oarlock, and with an embedded etcd, and reports what each
// library adds. It needs this module's directory.
func footprint(ctx context.Context, found func(system, workload string, value float64, unit string)) error {
	alone, err := build(ctx, "service")
	if err != nil {
		return err
	}
	for _, system := range []string{"oarlock", "etcd"} {
		b, err := build(ctx, system)
		if err != nil {
			return err
		}
		found(system, binaryGrowth, float64(b.size-alone.size)/(1<<20), "MiB")
		found(system, modules, float64(b.modules-alone.modules), "modules")
		found(system, coldBuild, (b.took - alone.took).Seconds(), "s")
	}
	return nil
}

// build builds one of the programs in footprint, as go build does by default.
func build(ctx context.Context, name string) (b built, err error) {
	fmt.Fprintln(os.Stderr, "footprint: building", name)
	dir, err := os.MkdirTemp("", "oarlock-build-")
	if err != nil {
		return b, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	binary := filepath.Join(dir, name)
	cmd := exec.CommandContext(ctx, "go", "build", "-o", binary, "./footprint/"+name)
	cmd.Env = append(os.Environ(), "GOCACHE="+filepath.Join(dir, "cache"))
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that go ends its compilers
	begun := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		return b, fmt.Errorf("build %s: %w\n%s", name, err, out)
	}
	b.took = time.Since(begun)
	file, err := os.Stat(binary)
	if err != nil {
		return b, err
	}
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return b, err
	}
	b.size, b.modules = file.Size(), len(info.Deps)
	return b, nil
}
