package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
)

// maxQuery fits the longest key, prefix and cursor with every byte escaped.
const maxQuery = 16 << 10

// A call is one request. Its parameter methods keep the first problem in err, so a route reads all
// of its parameters and then checks err once.
type call struct {
	*handler
	w      http.ResponseWriter
	r      *http.Request
	token  string // from tokenHeader or the session's cookie
	access Access
	query  url.Values
	body   []byte
	err    error

	back    string     // the page that a page or an action leads back to, if the link says so
	form    url.Values // see readForm
	formErr error
	written node.Revision // of a put, for the receipt

	bodyKeys []string // for the audit log

	editor *recordEditor // the page's record, whose refusal a report need not ask for again

	seenHealth *node.Health // see clusterHealth
	seenAt     time.Time
	stopped    []int // the shards that a page does not wait for; see expectOutage

	streaming bool // the route has begun the response itself
	broken    bool // that response is incomplete, and has no way to say so
	repeated  bool // the call only continued an earlier change
}

func (c *call) ctx() context.Context { return c.r.Context() }

// parseQuery refuses unknown parameters, because a misspelled condition would be silently ignored.
func (c *call) parseQuery(params string) (err error) {
	if size := len(c.r.URL.RawQuery); size > maxQuery {
		return fmt.Errorf("%w: the query has %d bytes, at most %d are allowed", node.ErrTooLarge, size, maxQuery)
	}
	c.query, err = url.ParseQuery(c.r.URL.RawQuery)
	if err != nil {
		return fmt.Errorf("%w: query: %w", node.ErrInvalid, err)
	}
	known := strings.Fields(params)
	for name, values := range c.query {
		if !slices.Contains(known, name) {
			return fmt.Errorf("%w: unknown parameter %s: this route accepts %q", node.ErrInvalid, quote(name), known)
		}
		if len(values) > 1 {
			return fmt.Errorf("%w: the parameter %s is repeated", node.ErrInvalid, name)
		}
	}
	return nil
}

func (c *call) reject(param, advice string) {
	c.err = cmp.Or(c.err, fmt.Errorf("%w: %s = %s: %s", node.ErrInvalid, param, quote(c.query.Get(param)), advice))
}

// quote quotes the beginning of a text from the sender.
func quote(s string) string { return fmt.Sprintf("%.80q", s) }

func (c *call) required(param string) string {
	if c.query.Get(param) == "" {
		c.reject(param, "this parameter is required")
	}
	return c.query.Get(param)
}

// parsed returns a parameter's value, or zero if the parameter is absent.
func parsed[T any](c *call, param, advice string, parse func(string) (T, error)) (v T) {
	if !c.query.Has(param) {
		return v
	}
	v, err := parse(c.query.Get(param))
	if err != nil {
		c.reject(param, advice)
	}
	return v
}

func (c *call) flag(param string) bool {
	return parsed(c, param, "give true or false", strconv.ParseBool)
}

func (c *call) number(param string) uint64 {
	return parsed(c, param, "give a whole number", func(s string) (uint64, error) { return strconv.ParseUint(s, 10, 63) })
}

func (c *call) duration(param string) time.Duration {
	return parsed(c, param, "give a duration such as 30s", time.ParseDuration)
}

func (c *call) requiredTime(param string) time.Time {
	c.required(param)
	return parsed(c, param, "give a time such as 2030-01-31T02:30:00Z", func(s string) (time.Time, error) {
		return time.Parse(time.RFC3339, s)
	})
}

// selectedShard returns the shard that the parameters select, or nil if they select none.
func (c *call) selectedShard() *node.Shard {
	switch byNumber, byKey := c.query.Has("shard"), c.query.Has("shard_key"); {
	case byNumber && byKey:
		c.reject("shard", "give shard or shard_key, not both")
	case byKey:
		return c.node.Shard(c.query.Get("shard_key"))
	case byNumber:
		return c.node.ShardAt(int(c.number("shard")))
	}
	return nil
}

// requiredShard is for locks and jobs, where a guess could hit a namesake in another shard.
func (c *call) requiredShard() *node.Shard {
	s := c.selectedShard()
	if s == nil {
		c.reject("shard", "give shard or shard_key")
	}
	return s
}

// selectedShards returns the selected shard, or else all shards.
func (c *call) selectedShards() []*node.Shard {
	all := slices.Collect(c.node.Shards())
	if len(all) == 0 {
		c.err = cmp.Or(c.err, errNoCluster)
	}
	if s := c.selectedShard(); s != nil {
		return []*node.Shard{s}
	}
	return all
}
