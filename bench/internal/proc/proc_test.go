//go:build integration && unix

package proc

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The last reply and the log of a process can be read after it has exited.
func TestProcess_ReplyOutlivesProcess(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	p, err := Start(exec.Command("sh", "-c", "read x; echo $x; echo bye >&2"), Options{Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	if err := p.Send(7); err != nil {
		t.Fatal(err)
	}
	<-p.Done()
	var got int
	if err := p.Receive(&got); err != nil || got != 7 {
		t.Errorf("got %d, %v, want 7", got, err)
	}
	if text, err := os.ReadFile(log); string(text) != "bye\n" {
		t.Errorf("got the log %q, %v, want bye", text, err)
	}
}

// Stop kills only a process that does not exit in time.
func TestProcess_Stop(t *testing.T) {
	for _, c := range []struct {
		signal  os.Signal
		timeout time.Duration
		want    string
	}{
		{nil, time.Minute, "exit status 0"},
		{syscall.SIGTERM, time.Minute, "signal: terminated"},
		{syscall.SIGSTOP, time.Millisecond, "signal: killed"},
	} {
		var got string
		p, err := Start(exec.Command("cat"), Options{Exited: func(s *os.ProcessState) { got = s.String() }})
		if err != nil {
			t.Fatal(err)
		}
		p.Stop(c.signal, c.timeout)
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// A child outlives the thread from which Start was called.
func TestStart_CallersThreadExits(t *testing.T) {
	var f Fleet[answer[int], int]
	defer f.Close()
	err := Together(4, func(i int) error {
		runtime.LockOSThread() // The thread exits with the goroutine.
		return f.Start(i, exec.Command("sh", "-c", "sleep 0.1; exec cat"), Options{})
	})
	if _, failed := f.AskAll(answer[int]{}); err != nil || failed != nil {
		t.Error(err, failed)
	}
}

// Replies come in the order asked, and an error names its child and cause. The children echo.
func TestFleet(t *testing.T) {
	var f Fleet[answer[int], int]
	defer f.Close()
	for i, script := range []string{"exec cat", "exec cat", "echo bye >&2"} {
		if err := f.Start(i, exec.Command("sh", "-c", script), Options{Log: filepath.Join(t.TempDir(), "log")}); err != nil {
			t.Fatal(err)
		}
	}
	got, err := f.AskEach([]int{1, 0}, func(i int) answer[int] { return answer[int]{Reply: 10 + i} })
	if err != nil || !slices.Equal(got, []int{11, 10}) {
		t.Errorf("got %v, %v, want 11 and 10", got, err)
	}
	f.Stop(1)
	for i, want := range []string{"process 0: refused", "process 1 is not running", "\nbye"} {
		if _, err := f.Ask(i, answer[int]{Err: "refused"}); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("child %d: got %v, want %q", i, err, want)
		}
	}
}
