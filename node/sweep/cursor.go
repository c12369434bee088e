package sweep

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

// A cursor follows one pass through the keys of a round, and says where the next holder may continue. The stored cursor
// never passes an unserved key without an entry. A running call needs no entry as long as the cursor waits for it.
type cursor struct {
	round int64
	after string // the listing continues after this key
	done  int    // the keys that have succeeded in the round since the pass began
	steps []step // the passed keys, from the first for which the stored cursor may have to wait

	// served has the keys with entries that have had the round during the listing. The listing may still reach such a key,
	// after a crash or a change of Pool, and must neither call nor count it again. It is nil after the listing,
	// and in a repeated round.
	served map[string]bool
}

// A step is a key that the listing has passed.
type step struct {
	debtor *debtor
	after  string // a listing after this key reaches the debtor again
	at     time.Time
}

// holdsCursor reports whether only another listing would give the next holder the key. A key that is too long for an
// entry holds the cursor until it is failing, and is then owed only by this holder.
func (d *debtor) holdsCursor() bool {
	hasEntries := d.needsEntries && len(d.key) <= loops.MaxKey
	return len(d.debts) > 0 && !hasEntries && !d.isFailing()
}

func (c *cursor) pass(d *debtor, now time.Time) {
	c.steps = append(c.steps, step{debtor: d, after: c.after, at: now})
	c.after = d.key
	c.trim()
}

func (c *cursor) trim() {
	for len(c.steps) > 0 && !c.steps[0].debtor.holdsCursor() {
		c.steps = c.steps[1:]
	}
	if len(c.steps) == 0 {
		c.steps = nil // The array may refer to many keys.
	}
}

func (c *cursor) noteSuccess(d *debtor) {
	if d.serving.round != c.round || d.serving.redo != "" {
		return
	}
	d.servedIn = c.round
	c.done++
	if d.needsEntries && c.served != nil {
		c.served[d.key] = true
	}
}

// overtaken returns the steps that precede a served key by checkpointTime. A crash would repeat more than that much
// work if the cursor waited for them. Calls that are all equally slow overtake nothing, and so need no entries.
func (c *cursor) overtaken() []step {
	var servedAt time.Time
	for _, s := range c.steps {
		if s.debtor.servedIn == c.round {
			servedAt = s.at
		}
	}
	end := 0
	for end < len(c.steps) && servedAt.Sub(c.steps[end].at) >= checkpointTime {
		end++
	}
	return c.steps[:end]
}

// A checkpoint is where the next holder continues a pass.
type checkpoint struct {
	after string
	done  int  // the keys that have succeeded, and that the next holder does not list again
	waits bool // the next holder lists some of the passed keys again
}

func (c *cursor) checkpoint() checkpoint {
	c.trim()
	if len(c.steps) == 0 {
		return checkpoint{after: c.after, done: c.done}
	}
	at := checkpoint{after: c.steps[0].after, done: c.done, waits: true}
	for _, s := range c.steps {
		if s.debtor.servedIn == c.round {
			at.done--
		}
	}
	at.done = max(at.done, 0) // After a trigger, a key may have succeeded in an earlier pass through the round.
	return at
}
