//go:build unix

package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// The README's program runs as three processes. After one is killed, the others continue the
// count of every shard, and each change of owner raises the token. An interrupt ends a process
// with exit status 0.
func TestReadme_Program(t *testing.T) {
	t.Parallel()
	c := newReadmeCluster(t)
	c.start("a")
	c.start("b")
	c.start("c")
	c.await("work on every shard", func() bool { return len(c.shards) == readmeShards })

	victim := c.shards[1].owner
	if err := c.processes[victim].Process.Kill(); err != nil {
		t.Fatal(err)
	}
	c.await("new owners for the shards of "+victim, func() bool {
		for _, s := range c.shards {
			if s.owner == victim {
				return false
			}
		}
		return true
	})

	survivor := c.shards[1].owner
	if err := c.processes[survivor].Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	c.await("the exit of "+survivor, func() bool { return c.exits[survivor] != "" })
	if got, want := c.exits[survivor], "exit status 0"; got != want {
		t.Errorf("after an interrupt: got %s, want %s", got, want)
	}
}

const readmeShards = 6

// A readmeCluster runs the README's program and follows its log.
type readmeCluster struct {
	t         *testing.T
	ctx       context.Context // ends the processes
	dir       string
	readers   sync.WaitGroup
	lines     chan readmeLine
	processes map[string]*exec.Cmd
	addrs     []string
	shards    map[int]readmeShard
	exits     map[string]string
}

// A readmeLine is a line of a process's log, or its exit status.
type readmeLine struct{ process, text, exit string }

// A readmeShard is the latest work that was logged for a shard.
type readmeShard struct {
	owner        string
	token, count int
}

// newReadmeCluster builds the first Go block of the README.
func newReadmeCluster(t *testing.T) *readmeCluster {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(readme), "```go\n")
	program, _, _ := strings.Cut(rest, "```\n")
	dir := t.TempDir()
	source := filepath.Join(dir, "main.go")
	if err := os.WriteFile(source, []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", filepath.Join(dir, "app"), source)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	c := &readmeCluster{
		t: t, ctx: ctx, dir: dir, lines: make(chan readmeLine),
		processes: map[string]*exec.Cmd{}, shards: map[int]readmeShard{}, exits: map[string]string{},
	}
	t.Cleanup(func() {
		cancel()
		c.readers.Wait()
	})
	return c
}

// start starts a process on a free port, and waits until it has logged its address.
func (c *readmeCluster) start(name string) {
	cmd := exec.CommandContext(c.ctx, filepath.Join(c.dir, "app"),
		"-name", name, "-bind", "127.0.0.1:0", "-join", strings.Join(c.addrs, " "))
	cmd.Dir = c.dir
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.processes[name] = cmd
	send := func(line readmeLine) {
		select {
		case c.lines <- line:
		case <-c.ctx.Done():
		}
	}
	c.readers.Go(func() { // stops when the process exits, at the latest with c.ctx
		for s := bufio.NewScanner(stderr); s.Scan(); {
			send(readmeLine{process: name, text: s.Text()})
		}
		_ = cmd.Wait() // ProcessState has the outcome
		send(readmeLine{process: name, exit: cmd.ProcessState.String()})
	})
	c.await("the address of "+name, func() bool { return len(c.addrs) == len(c.processes) })
}

// await reads the logs until ok returns true.
func (c *readmeCluster) await(what string, ok func() bool) {
	c.t.Helper()
	for !ok() {
		select {
		case line := <-c.lines:
			c.t.Logf("%s: %s%s", line.process, line.text, line.exit)
			c.observe(line)
		case <-c.ctx.Done():
			c.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (c *readmeCluster) observe(line readmeLine) {
	c.exits[line.process] = line.exit
	if _, addr, ok := strings.Cut(line.text, "listening on "); ok {
		c.addrs = append(c.addrs, addr)
	}
	_, work, _ := strings.Cut(line.text, " shard ")
	var id int
	got := readmeShard{owner: line.process}
	if _, err := fmt.Sscanf(work, "%d, token %d: count %d", &id, &got.token, &got.count); err != nil {
		return
	}
	// The lines of different processes can arrive out of order.
	earlier, later := c.shards[id], got
	if later.token < earlier.token {
		earlier, later = later, earlier
	}
	if later.count <= earlier.count || later.token == earlier.token && later.owner != earlier.owner {
		c.t.Errorf("shard %d: got %+v after %+v, want a higher count and one owner per token", id, later, earlier)
	}
	c.shards[id] = later
}
