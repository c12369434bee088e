package main

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const progressInterval = 10 * time.Second

// A reporter prints the command's messages and the output of the tests. It is safe for concurrent use.
type reporter struct {
	mu  sync.Mutex // guards out
	out io.Writer
}

func (r *reporter) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.out.Write(b)
}

func (r *reporter) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(r, "replay: "+format+"\n", args...) // The exit status still gives the result.
}

// periodically prints a line of progress at intervals until stop is called.
func (r *reporter) periodically(line func(elapsed time.Duration) string) (stop func()) {
	begun := time.Now()
	stopped := make(chan struct{})
	var printer sync.WaitGroup
	printer.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(progressInterval):
				r.printf("%s", line(time.Since(begun).Round(time.Second)))
			}
		}
	})
	return func() {
		close(stopped)
		printer.Wait()
	}
}
