package logbridge

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// FlushEvery is how often the owner of a Repeats must call Flush.
	FlushEvery = time.Minute

	repeatBurst = 10   // lines of one kind that are logged before the limit applies
	maxKinds    = 1024 // further kinds count as one kind per level
)

// variable matches a word with a digit in it: a number, an address, a duration or a UUID.
var variable = regexp.MustCompile(`[\w.:-]*\d[\w.:-]*`)

// Repeats rate-limits repeated warnings and errors. Lines are of one kind if they differ only in
// numbers, addresses and UUIDs. The first ten lines of a kind are logged at once. After that, each
// Flush logs the latest line, with the number of lines that it stands for as "repeats". A kind that
// does not occur between two calls of Flush starts afresh.
//
// Repeats has no timer of its own, because dragonboat's lines can come from any synctest bubble in
// the process. The zero value is ready to use, and safe for concurrent use.
type Repeats struct {
	mu    sync.Mutex // guards the fields below; not held while a line is written
	kinds map[string]*kind
	lines uint64 // counts the lines, to keep their order
}

// A kind is the state of one kind of line.
type kind struct {
	logged int  // lines that were logged at once
	active bool // a line occurred since the last Flush

	held  int    // lines that were held back since the last Flush
	order uint64 // the position of the latest of them among all lines
	last  line
}

// Logger returns a logger that writes to l within the limit, as do the loggers derived from it.
func (r *Repeats) Logger(l hclog.Logger) hclog.Logger { return &filtered{l, r} }

func (r *Repeats) write(l line) {
	if l.level < hclog.Warn || r.admit(l) {
		l.emit()
	}
}

// admit reports whether l is to be logged now, and otherwise keeps it for Flush.
func (r *Repeats) admit(l line) bool {
	key := l.kind()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.kinds[key] == nil && len(r.kinds) >= maxKinds {
		key = l.level.String()
	}
	k := r.kinds[key]
	if k == nil {
		if r.kinds == nil {
			r.kinds = map[string]*kind{}
		}
		k = &kind{}
		r.kinds[key] = k
	}
	k.active = true
	if k.logged < repeatBurst {
		k.logged++
		return true
	}
	r.lines++
	k.held, k.order, k.last = k.held+1, r.lines, l
	return false
}

// Flush adds the latest line of each kind that was held back to q, in their original order. It does
// not block.
func (r *Repeats) Flush(q *Lines) {
	for _, k := range r.take() {
		l := k.last
		l.args = append(slices.Clip(l.args), "repeats", k.held)
		q.write(l)
	}
}

// take returns the kinds that have lines to log, and forgets the inactive ones.
func (r *Repeats) take() (due []kind) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, k := range r.kinds {
		if !k.active {
			delete(r.kinds, key)
		} else if k.held > 0 {
			due = append(due, *k)
		}
		*k = kind{logged: k.logged}
	}
	slices.SortFunc(due, func(a, b kind) int { return cmp.Compare(a.order, b.order) })
	return due
}

// kind returns the text of the line without its variable parts.
func (l line) kind() string {
	var b strings.Builder
	fmt.Fprintln(&b, l.level, l.to.Name(), l.msg)
	fmt.Fprintln(&b, l.args...)
	return variable.ReplaceAllLiteralString(b.String(), "#")
}
