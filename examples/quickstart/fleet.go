//go:build unix

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node"
)

// ownership is what the parent knows about a shard's owner.
type ownership struct {
	by    *procs.Member
	token node.Token
	at    time.Time // when the start of the job was reported
}

// A fleet is the three processes and what they have reported. One goroutine uses it, and only until
// receives reports.
type fleet struct {
	dir      string
	unfenced bool
	cast     *procs.Cast[report]

	shards  map[int]ownership      // the owner with the highest reported token
	holds   map[*procs.Member]sets // shards whose job runs in the process
	ready   map[*procs.Member]bool // answered the last await
	billed  map[string]node.Token  // by customer: the last charge's token; 0 if only in the ledger
	last    map[topic]report       // the last report of each topic
	refused []report
}

type sets map[int]node.Token

// A topic identifies a report by its kind and by the key that was written or read.
type topic struct{ kind, key string }

func newFleet(binary, dir string, unfenced bool) *fleet {
	f := &fleet{
		dir: dir, unfenced: unfenced, cast: procs.NewCast[report](binary, dir, "app-1", "app-2", "app-3"),
		shards: map[int]ownership{}, holds: map[*procs.Member]sets{}, ready: map[*procs.Member]bool{},
		billed: map[string]node.Token{}, last: map[topic]report{},
	}
	for _, p := range f.cast.Members {
		f.holds[p] = sets{}
	}
	return f
}

func (f *fleet) ledger() string { return filepath.Join(f.dir, "ledger.jsonl") }

func (f *fleet) secretFile() string { return filepath.Join(f.dir, "secret") }

// start starts a process with the other processes' addresses, and waits until it listens.
func (f *fleet) start(ctx context.Context, p *procs.Member) error {
	if _, err := os.Stat(f.secretFile()); err != nil { // the first process of the cluster
		if err := os.WriteFile(f.secretFile(), node.GenerateSecret(), 0o600); err != nil {
			return err
		}
	}
	args := []string{"-ledger", f.ledger(), "-secret-file", f.secretFile()}
	if f.unfenced {
		args = append(args, "-unfenced")
	}
	if err := f.cast.Start(p, args...); err != nil {
		return err
	}
	return f.until(ctx, p.Name+" to listen", func() bool { return p.Addr != "" })
}

// restart waits for a process to exit and starts it again.
func (f *fleet) restart(ctx context.Context, p *procs.Member) error {
	if err := f.until(ctx, p.Name+" to end", func() bool { return !p.Alive }); err != nil {
		return err
	}
	return f.start(ctx, p)
}

// awaitReady waits until all processes have joined and caught up, and every shard has an owner.
func (f *fleet) awaitReady(ctx context.Context) error {
	clear(f.ready)
	if err := f.tellAll(order{Do: doAwait}); err != nil {
		return err
	}
	return f.until(ctx, "all three to be ready", func() bool { return len(f.ready) == len(f.cast.Members) })
}

// freeze pauses a process, as a debugger or a lack of memory would. It first waits until the
// process is not writing to the ledger, because a file lock held by a paused process would block
// the others.
func (f *fleet) freeze(ctx context.Context, p *procs.Member) error {
	if err := f.ask(ctx, p, order{Do: doStill}, topic{kind: isStill}); err != nil {
		return err
	}
	return p.Pause()
}

// thaw resumes a frozen or held process.
func (f *fleet) thaw(p *procs.Member) error {
	if err := p.Tell(order{Do: doGoOn}); err != nil {
		return err
	}
	return p.Signal(syscall.SIGCONT)
}

// ask gives p an order and waits until it has reported on the topic.
func (f *fleet) ask(ctx context.Context, p *procs.Member, o order, t topic) error {
	delete(f.last, t)
	if err := p.Tell(o); err != nil {
		return err
	}
	return f.until(ctx, fmt.Sprintf("%s to report %s", p.Name, t.kind), func() bool { return f.last[t].from == p })
}

func (f *fleet) tellAll(o order) error {
	for _, p := range f.cast.Members {
		if err := p.Tell(o); err != nil {
			return err
		}
	}
	return nil
}

// until processes reports until cond holds. what describes the condition in errors.
func (f *fleet) until(ctx context.Context, what string, cond func() bool) error {
	for !cond() {
		h, err := f.cast.Next(ctx)
		switch {
		case err != nil:
		case h.Over:
			clear(f.holds[h.From])
		default:
			h.Report.from = h.From
			err = f.hear(h.Report)
		}
		if err != nil {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
	}
	return nil
}

// hear records a report. An error means that the scenario cannot continue.
func (f *fleet) hear(r report) error {
	p := r.from
	switch r.Kind {
	case isOpen:
		p.Addr = r.Addr
	case isReady:
		if r.Err != "" {
			return fmt.Errorf("%s is not ready: %s", p.Name, r.Err)
		}
		f.ready[p] = true
	case owns:
		f.holds[p][r.Shard] = r.Token
		if f.shards[r.Shard].token < r.Token {
			f.shards[r.Shard] = ownership{by: p, token: r.Token, at: time.Now()}
		}
		for _, c := range r.Billed { // a process may be killed between writing a charge and reporting it
			if _, ok := f.billed[c]; !ok {
				f.billed[c] = 0
			}
		}
	case lost:
		if f.holds[p][r.Shard] == r.Token {
			delete(f.holds[p], r.Shard)
		}
	case charged:
		f.billed[r.Customer] = r.Token
	case refused:
		f.refused = append(f.refused, r)
	case hasFailed:
		return fmt.Errorf("%s failed: %s", p.Name, r.Err)
	}
	f.last[topic{r.Kind, r.Key}] = r
	return nil
}

// owned lists the shards of a process.
func (f *fleet) owned(p *procs.Member) (shards []int) {
	for s, o := range f.shards {
		if o.by == p {
			shards = append(shards, s)
		}
	}
	slices.Sort(shards)
	return shards
}

// busiest returns the process that owns the most shards.
func (f *fleet) busiest() *procs.Member {
	return slices.MaxFunc(f.cast.Members, func(a, b *procs.Member) int { return len(f.owned(a)) - len(f.owned(b)) })
}

// takenOver reports whether every shard in before has a new owner with a higher token.
func (f *fleet) takenOver(before map[int]ownership) bool {
	for s, o := range before {
		if now := f.shards[s]; now.by == o.by || now.token <= o.token {
			return false
		}
	}
	return true
}

// ownerships returns a snapshot of the shards that p owns, for a later comparison.
func (f *fleet) ownerships(p *procs.Member) map[int]ownership {
	before := map[int]ownership{}
	for _, s := range f.owned(p) {
		before[s] = f.shards[s]
	}
	return before
}
