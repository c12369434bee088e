package proc

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"
)

// stopTimeout is how long a child may take to exit after its input has ended.
const stopTimeout = time.Minute

// A Fleet is a set of numbered children that call Serve. The zero value is an empty fleet. Calls for
// different children may be concurrent.
type Fleet[Request, Reply any] struct {
	mu       sync.Mutex // guards children
	children map[int]*Process
}

// An answer is the result of one request.
type answer[Reply any] struct {
	Reply Reply
	Err   string `json:",omitempty"`
}

// Serve answers the parent's requests in order. It returns nil when the parent calls Fleet.Stop.
func Serve[Request, Reply any](handle func(Request) (Reply, error)) error {
	for in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout); ; {
		var q Request
		if err := in.Decode(&q); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		r, err := handle(q)
		a := answer[Reply]{Reply: r}
		if err != nil {
			a.Err = err.Error()
		}
		if err := out.Encode(a); err != nil {
			return err
		}
	}
}

// Start starts child i, or restarts it after Stop or Kill.
func (f *Fleet[Request, Reply]) Start(i int, cmd *exec.Cmd, o Options) error {
	p, err := Start(cmd, o)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.children == nil {
		f.children = map[int]*Process{}
	}
	f.children[i] = p
	return nil
}

// Child returns child i, or nil if it is not among Running.
func (f *Fleet[Request, Reply]) Child(i int) *Process {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.children[i]
}

// Running returns the sorted numbers of the children that were started, and not stopped or killed.
func (f *Fleet[Request, Reply]) Running() []int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.children))
}

// Ask sends child i a request, and waits until the child replies or exits.
func (f *Fleet[Request, Reply]) Ask(i int, q Request) (Reply, error) {
	var a answer[Reply]
	p := f.Child(i)
	if p == nil {
		return a.Reply, fmt.Errorf("process %d is not running", i)
	}
	err := p.Send(q)
	if err == nil {
		err = p.Receive(&a)
	}
	switch {
	case err != nil:
		return a.Reply, fmt.Errorf("process %d did not reply: %w%s", i, err, p.LogTail())
	case a.Err != "":
		return a.Reply, fmt.Errorf("process %d: %s", i, a.Err)
	}
	return a.Reply, nil
}

// AskEach asks the given children at once, and returns their replies in the same order.
func (f *Fleet[Request, Reply]) AskEach(children []int, request func(i int) Request) ([]Reply, error) {
	replies := make([]Reply, len(children))
	return replies, Together(len(children), func(k int) (err error) {
		replies[k], err = f.Ask(children[k], request(children[k]))
		return err
	})
}

// AskAll sends the same request to all running children at once.
func (f *Fleet[Request, Reply]) AskAll(q Request) ([]Reply, error) {
	return f.AskEach(f.Running(), func(int) Request { return q })
}

// Stop makes Serve return in the given children, and waits until they have exited.
func (f *Fleet[Request, Reply]) Stop(children ...int) { f.end(children, nil) }

// Kill ends the given children without warning, and waits until they have exited.
func (f *Fleet[Request, Reply]) Kill(children ...int) { f.end(children, os.Kill) }

// Close kills all children.
func (f *Fleet[Request, Reply]) Close() { f.Kill(f.Running()...) }

func (f *Fleet[Request, Reply]) end(children []int, s os.Signal) {
	var ending sync.WaitGroup
	defer ending.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, i := range children {
		if p := f.children[i]; p != nil {
			delete(f.children, i)
			ending.Go(func() { p.Stop(s, stopTimeout) }) // Stops when the process has exited.
		}
	}
}

// Together calls f with 0 … n-1, each in a goroutine, and joins the errors.
func Together(n int, f func(i int) error) error {
	errs := make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { errs[i] = f(i) }) // Stops when f returns.
	}
	calls.Wait()
	return errors.Join(errs...)
}
