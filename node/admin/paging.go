package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	defaultLimit = 100
	maxLimit     = 1000
	pageBytes    = 1 << 20 // a page ends once its items are this large

	// A page reads a few shards at once, and more while they yield too little.
	firstWindow, maxWindow = 16, 256
	// shardPatience is how long a shard may deliver nothing before a listing goes on without it. An
	// ordinary failover is shorter.
	shardPatience = 5 * time.Second
)

// A Page is a part of a listing, ordered by shard and then by name. Pages are read at different
// times, so a listing is no snapshot.
type Page[T any] struct {
	Items []T `json:"items"`
	// Next is the [Query.Cursor] of the next page. It is empty on the last page.
	Next string `json:"next,omitempty"`
	// Unavailable lists the shards that did not answer. Their items are missing.
	Unavailable []int `json:"unavailable,omitempty"`
}

// A position is the place of an item in a listing.
type position struct {
	shard int
	name  string
}

func (p position) cursor() string {
	return strconv.Itoa(p.shard) + "." + base64.RawURLEncoding.EncodeToString([]byte(p.name))
}

func parseCursor(s string) (position, error) {
	number, encoded, _ := strings.Cut(s, ".")
	shard, shardErr := strconv.Atoi(number)
	name, nameErr := base64.RawURLEncoding.DecodeString(encoded)
	return position{shard, string(name)}, errors.Join(shardErr, nameErr)
}

// listed is an item of a page.
type listed interface {
	position() position
	size() int // approximate bytes
}

// A listing describes how to read one kind of item from a shard.
type listing[In any, Out listed] struct {
	read func(ctx context.Context, s *node.Shard, after string) iter.Seq2[In, error]
	// convert returns false for an item that the request filters out.
	convert func(shard int, item In) (Out, bool)
}

// limit returns the size of the requested page.
func (c *call) limit() int {
	limit := c.number("limit")
	if c.query.Has("limit") && (limit < 1 || limit > maxLimit) {
		c.reject("limit", fmt.Sprintf("give 1 to %d", maxLimit))
	}
	return int(cmp.Or(limit, defaultLimit))
}

// cursor returns the position after which the requested page begins.
func (c *call) cursor() position {
	return parsed(c, "cursor", "give the field next of the previous page", parseCursor)
}

// page reads the page that the call asks for. It fails if no shard answers.
func (l listing[In, Out]) page(c *call) (Page[Out], error) {
	page := Page[Out]{Items: []Out{}}
	shards, limit := c.selectedShards(), c.limit()
	after := c.cursor()
	if c.err != nil {
		return page, c.err
	}
	selected, size := len(shards), 0
	shards = slices.DeleteFunc(shards, func(s *node.Shard) bool { return s.ID() < after.shard })
	for window := firstWindow; len(shards) > 0; window = min(4*window, maxWindow) {
		batch := shards[:min(window, len(shards))]
		shards = shards[len(batch):]
		found, errs := syncx.TryMap(batch, func(s *node.Shard) ([]Out, error) {
			if err := c.checkRunning(s); err != nil {
				return nil, err
			}
			return l.first(c.ctx(), c.patience(), s, after, limit-len(page.Items))
		})
		for i, s := range batch {
			for _, item := range found[i] {
				if len(page.Items) == limit || size >= pageBytes {
					page.Next = page.Items[len(page.Items)-1].position().cursor()
					return page, nil
				}
				page.Items, size = append(page.Items, item), size+item.size()
			}
			if err := errs[i]; err != nil {
				page.Unavailable = append(page.Unavailable, s.ID())
				if !errors.Is(err, node.ErrNoQuorum) || c.ctx().Err() != nil || len(page.Unavailable) == selected {
					return page, err
				}
			}
		}
	}
	return page, nil
}

// first returns enough of a shard's items to fill a page, and one more to show that the listing
// continues.
func (l listing[In, Out]) first(ctx context.Context, patience time.Duration, s *node.Shard, after position, limit int) (found []Out, err error) {
	if s.ID() != after.shard {
		after.name = ""
	}
	size := 0
	err = scan(ctx, patience, func(ctx context.Context) iter.Seq2[In, error] { return l.read(ctx, s, after.name) }, func(in In) bool {
		item, ok := l.convert(s.ID(), in)
		if !ok {
			return true
		}
		more := len(found) < limit && size < pageBytes
		found, size = append(found, item), size+item.size()
		return more
	})
	return found, err
}

// patience returns shardPatience for the current conditions.
func (c *call) patience() time.Duration { return c.allow(shardPatience) }

// scan calls visit for each item until it returns false. It gives up after patience without an
// item.
func scan[T any](ctx context.Context, patience time.Duration, read func(context.Context) iter.Seq2[T, error], visit func(T) bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle := time.AfterFunc(patience, func() { cancel(fmt.Errorf("%w: no answer for %v", node.ErrNoQuorum, patience)) })
	defer idle.Stop()
	for item, err := range read(ctx) {
		if err != nil {
			return err
		}
		if !visit(item) {
			break
		}
		idle.Reset(patience)
	}
	return nil
}
