//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/oarlock/oarlock/node"
)

// errFenced means that the ledger has seen a newer owner of the shard. Nothing was written.
var errFenced = errors.New("the ledger has seen a newer token")

// entry is one line of the ledger. It records a charge or, if Customer is empty, a new owner's
// token.
type entry struct {
	Shard    int        `json:"shard"`
	Token    node.Token `json:"token"`
	By       string     `json:"by"`
	Customer string     `json:"customer,omitempty"`
	Cents    int        `json:"cents,omitempty"`
}

// A ledger is the resource to protect: a file of lines that all processes share. It knows nothing
// about the cluster. Its only safety measure is to remember the highest token of each shard and to
// reject lower tokens. A database does the same with a column:
//
//	UPDATE … SET token = $1, … WHERE … AND token <= $1
//
// If no row changes, the write was rejected. Package node/fence implements this check.
type ledger struct {
	path   string
	by     string // the process that writes
	fenced bool   // false disables the fencing check
}

// Open registers the token of the shard's new owner, and returns the shard's customers that are
// already billed.
func (l *ledger) Open(shard int, t node.Token) (billed map[string]bool, err error) {
	billed = map[string]bool{}
	err = l.locked(func(f *os.File, entries []entry) error {
		if err := l.check(entries, shard, t); err != nil {
			return err
		}
		for _, e := range entries {
			if e.Shard == shard && e.Customer != "" {
				billed[e.Customer] = true
			}
		}
		return add(f, entry{Shard: shard, Token: t, By: l.by})
	})
	return billed, err
}

// Charge bills a customer under the token of the shard's owner. The check and the write are atomic.
func (l *ledger) Charge(customer string, shard int, t node.Token) error {
	return l.locked(func(f *os.File, entries []entry) error {
		if err := l.check(entries, shard, t); err != nil {
			return err
		}
		return add(f, entry{Shard: shard, Token: t, By: l.by, Customer: customer, Cents: 1999})
	})
}

// check is the fencing check.
func (l *ledger) check(entries []entry, shard int, t node.Token) error {
	if !l.fenced {
		return nil
	}
	for _, e := range entries {
		if e.Shard == shard && e.Token > t {
			return fmt.Errorf("shard %d: %w: %d, not %d", shard, errFenced, e.Token, t)
		}
	}
	return nil
}

// locked runs f with exclusive access to the ledger. It first removes any incomplete line that a
// killed process left.
func (l *ledger) locked(f func(*os.File, []entry) error) (err error) {
	file, err := os.OpenFile(l.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }() // closing also unlocks
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock the ledger: %w", err)
	}
	entries, size, err := parse(file)
	if err != nil {
		return err
	}
	if err := file.Truncate(size); err != nil {
		return err
	}
	if _, err := file.Seek(size, io.SeekStart); err != nil {
		return err
	}
	return f(file, entries)
}

// parse reads all complete lines, and returns the offset at which they end.
func parse(r io.Reader) (entries []entry, size int64, err error) {
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, 0, err
	}
	for {
		line, rest, whole := bytes.Cut(b, []byte("\n"))
		if !whole {
			return entries, size, nil
		}
		var e entry
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, 0, fmt.Errorf("line %d of the ledger: %w", len(entries)+1, err)
		}
		entries = append(entries, e)
		size += int64(len(line)) + 1
		b = rest
	}
}

// add appends a line and syncs it to disk.
func add(f *os.File, e entry) error {
	b, err := json.Marshal(e)
	if err != nil {
		return err
	}
	if _, err := f.Write(append(b, '\n')); err != nil {
		return err
	}
	return f.Sync()
}
