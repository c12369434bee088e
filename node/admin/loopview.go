package admin

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

// maxLinkedKey is the most bytes of a key in a page or a link. A key may be far longer than a query.
const maxLinkedKey = 1 << 10

// A loopView is the page of one loop, or of its failing keys.
type loopView struct {
	LoopDetail
	KeyPage Page[loopKey]
}

func (c *call) loopView() (loopView, error) {
	detail, err := c.loop()
	v := loopView{LoopDetail: detail}
	for _, f := range detail.Failures {
		v.KeyPage.Items = append(v.KeyPage.Items, loopKey{LoopFailure: f})
	}
	return v, err
}

func (c *call) loopKeysView() (loopView, error) {
	// The search form sends the name escaped, because a field cannot hold arbitrary bytes.
	if name := parsed(c, "escaped_name", "give name instead", url.QueryUnescape); name != "" {
		c.query.Set("name", name)
		c.query.Del("escaped_name")
	}
	l, err := c.loopWithoutKeys()
	if err != nil {
		return loopView{}, err
	}
	page, err := c.pageOfLoopKeys(l.Name)
	return loopView{LoopDetail: l, KeyPage: page}, err
}

// IsDue reports whether a scheduled round has become due, and is not complete.
func (v loopView) IsDue() bool { return v.Scheduled && !v.Next.IsZero() && v.Next.Before(time.Now()) }

// MaySkip reports whether the page offers to skip rounds. It does not while a round runs as planned.
func (v loopView) MaySkip() bool {
	isBehind := v.Late > 0 || slices.Contains([]LoopState{LoopListingFails, LoopFailing, LoopAwaitingKeys}, v.State)
	// Further rounds may have become due since an earlier skip.
	mayOweRounds := v.IsDue() || v.Waiting > 0 || v.MoreWaiting
	return mayOweRounds && (v.IsStopped() || isBehind)
}

// Percent returns the share of the round's keys that are done. It reaches 100 only with the last key.
func (v loopView) Percent() int { return 100 * v.Done / max(v.Keys, 1) }

// LatestRounds returns the closed rounds, newest first.
func (v loopView) LatestRounds() []LoopRound {
	rounds := slices.Clone(v.Rounds)
	slices.Reverse(rounds)
	return rounds
}

// RedoRounds returns the rounds for which the page offers to run a key again, newest first.
func (v loopView) RedoRounds() (rounds []time.Time) {
	if !v.Scheduled || Printable(v.Name) != v.Name { // A field of the form could not hold the name.
		return nil
	}
	for _, round := range slices.Backward(v.Unfinished[:len(v.Unfinished)-v.Waiting]) {
		rounds = append(rounds, round)
	}
	for _, r := range v.LatestRounds() {
		rounds = append(rounds, r.Due)
	}
	return slices.CompactFunc(rounds, time.Time.Equal)
}

// Shown returns the key, or the beginning of a long key.
func (k loopKey) Shown() Text { return k.Key[:min(len(k.Key), maxLinkedKey)] }

// IsCut reports whether Shown lacks a part of the key.
func (k loopKey) IsCut() bool { return len(k.Key) > maxLinkedKey }

// IsDue reports whether the time of the next attempt has come.
func (k loopKey) IsDue() bool {
	return !k.NextAttempt.IsZero() && time.Until(k.NextAttempt) < time.Second
}

// Link is like view.Link for an action on the key. It returns "" if a link cannot identify the key.
func (k loopKey) Link(v view, action string, pairs ...any) string {
	switch {
	case !k.IsCut():
		return v.Link(action, append(pairs, "key", k.Key)...)
	case k.at.name != "":
		return v.Link(action, append(pairs, "key", k.Shown(), "key_id", k.at.cursor())...)
	}
	return ""
}

// MayRetry reports whether the holder would bring the key's next attempt forward.
func (k loopKey) MayRetry() bool { return !k.PutOff && (k.Running || !k.NextAttempt.IsZero()) }

// linkedKey is the inverse of loopKey.Link.
func (c *call) linkedKey(loop string) (string, error) {
	shown := c.required("key")
	at := parsed(c, "key_id", "follow a link of the dashboard", parseCursor)
	if c.err != nil || !c.query.Has("key_id") {
		return shown, c.err
	}
	key, err := loops.DebtorKey(c.ctx(), c.node.ShardAt(at.shard), loop, at.name)
	if err == nil && (len(shown) < maxLinkedKey || !strings.HasPrefix(key, shown)) { // The confirmation has shown another key.
		c.reject("key_id", "follow a link of the dashboard")
	}
	return key, cmp.Or(err, c.err)
}
