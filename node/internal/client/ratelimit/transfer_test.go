package ratelimit

import (
	"strconv"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/client/gcra"
	"github.com/oarlock/oarlock/node/internal/wire"
)

func hourly(key string) request {
	return request{id: gcra.NameOf("api").ID(key), rate: gcra.Rate{Count: 1, Per: time.Hour, Burst: 1}, tokens: 1}
}

// pagesOf returns the pages of token 5, a minute after the keys were used.
func pagesOf(keys int) []*wire.BucketsRequest {
	g := generation{token: 5}
	for i := range keys {
		hourly(strconv.Itoa(i)).apply(&g.table, gcra.Bucket{}, 0)
	}
	return g.pages(nil, 1, time.Minute)
}

// Only complete buckets are inherited, and only by the ownership that directly follows.
func TestGeneration_Adopt(t *testing.T) {
	const now, keys = 100 * time.Hour, pageSize + 1
	const inherited, lost = now - time.Minute, now + maxAhead
	pages := pagesOf(keys)
	for name, c := range map[string]struct {
		pages           []int
		token, previous fsm.Token
		buckets         int
		completeFrom    time.Duration
	}{
		"successor":        {[]int{0, 1}, 9, 5, keys, inherited},
		"repeated pages":   {[]int{0, 0, 1, 1, 0}, 9, 5, keys, inherited},
		"owner in between": {[]int{0, 1}, 9, 7, 0, lost},
		"no last page":     {[]int{0, 0}, 9, 5, 0, lost},
		"no first page":    {[]int{1}, 9, 5, 0, lost},
		"crash":            {nil, 9, 5, 0, lost},
		"new cluster":      {nil, 9, 0, 0, now - maxHistory},
		"restored cluster": {nil, fsm.FirstToken(1) + 9, 0, 0, lost},
	} {
		var g generation
		for _, i := range c.pages {
			g.receive(pages[i], now)
		}
		ok := g.adopt(c.token, c.previous, now)
		g.receive(pages[0], now) // A late page changes nothing.
		if !ok || g.table.Len() != c.buckets || g.completeFrom != c.completeFrom {
			t.Errorf("%s: got %v, %d buckets from %v; want %d from %v", name, ok, g.table.Len(), g.completeFrom, c.buckets, c.completeFrom)
		}
		if b, found := g.table.Get(hourly("0").id); found && b.FullAt() != inherited+time.Hour {
			t.Errorf("%s: got a bucket that is full in %v, want 59m", name, b.FullAt()-now)
		}
		if g.adopt(5, 4, now) {
			t.Errorf("%s: an earlier ownership got the buckets", name)
		}
	}
}

// No page and no request makes an owner panic, or gives a result outside the bucket's bounds.
func FuzzMessages(f *testing.F) {
	page, _ := pagesOf(2)[0].MarshalVT()
	take, _ := hourly("0").encode(1).MarshalVT()
	f.Add(page, take)
	f.Fuzz(func(t *testing.T, pageBytes, takeBytes []byte) {
		page, take := &wire.BucketsRequest{}, &wire.Take{}
		if page.UnmarshalVT(pageBytes) != nil || take.UnmarshalVT(takeBytes) != nil {
			return
		}
		var g generation
		g.receive(page, time.Hour)
		q, ok := decodeRequest(take)
		if !ok {
			return
		}
		d := decodeDecision(q.apply(&g.table, gcra.Bucket{}, time.Hour).encode(), 0)
		if d.status == wire.TakeResult_ALLOWED && q.tokens > 0 && d.bucket.Delay(q.rate.Burst, 0, 0) > q.ahead {
			t.Errorf("%+v overdrew the bucket: %+v", q, d.bucket)
		}
	})
}
