package admin

import (
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
)

// Any query is read exactly or refused as the sender's mistake, and any text survives the way from
// a client to the handler.
func FuzzQuery(f *testing.F) {
	for _, seed := range []string{
		"", "limit=010&values=1&prefix=%ff+a", "limit=0", "limit=1&limit=2", "token=9223372036854775808", "token=-1",
		"cursor=3.YQ", "cursor=.", "ttl=1.5h", "through=2030-01-31T02:30:00%2B01:00", "a;b", "%",
	} {
		f.Add(seed)
	}
	parse := func(raw string) *call {
		c := &call{r: &http.Request{URL: &url.URL{RawQuery: raw}}}
		c.err = c.parseQuery(listParams + "token ttl through")
		return c
	}
	f.Fuzz(func(t *testing.T, raw string) {
		c := parse(raw)
		limit, token := c.limit(), c.number("token")
		c.flag("values")
		c.duration("ttl")
		parsed(c, "cursor", "", parseCursor)
		if c.query.Has("through") {
			c.requiredTime("through")
		}
		switch {
		case c.err != nil:
			if e := errorOf(c.err); e.Code != "invalid" && e.Code != "too_large" || strings.ContainsFunc(e.Message, unprintable) {
				t.Errorf("%q: got %s, %q; want a printable refusal", raw, e.Code, e.Message)
			}
		case limit < 1 || limit > maxLimit:
			t.Errorf("%q: got the limit %d", raw, limit)
		case strings.TrimLeft(strconv.FormatUint(token, 10), "0") != strings.TrimLeft(c.query.Get("token"), "0"):
			t.Errorf("%q: got the token %d", raw, token)
		}

		want := position{len(raw), raw}
		sent := Query{Where: Where{ShardKey: raw}, Prefix: raw, Cursor: want.cursor()}.values()
		c = parse(sent.Encode())
		got, same := parsed(c, "cursor", "", parseCursor), maps.EqualFunc(c.query, sent, func(a, b []string) bool { return a[0] == b[0] })
		if !errors.Is(c.err, node.ErrTooLarge) && (c.err != nil || got != want || !same) {
			t.Errorf("%q from a client: got %q at %v, and %v", raw, c.query, got, c.err)
		}
	})
}
