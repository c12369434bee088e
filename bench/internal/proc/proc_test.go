//go:build unix

package proc

import (
	"os"
	"os/exec"
	"path/filepath"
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
		if p.Stop(c.signal, c.timeout); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
