package admin

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// An action ends with a redirect to a page, whose parameter "done" is the action's receipt: the address of
// the action, with the time at which it ended as the parameter "at". A receipt only says where to look. Each
// refresh of the page reads the result again, so the message follows the cluster, and disappears once it is
// no longer true.
//
// Anyone can write a link, so a page accepts only the receipts whose hashes are in the browser's cookie.
const (
	receiptCookie = "oarlock_receipts"
	keptReceipts  = 16 // Several tabs may each show a message.
	// doneLifetime is how long a page shows the message of an action that has no report.
	doneLifetime = 30 * time.Second
	// An action waits up to reportPatience until its result shows on this node, which may depend on gossip.
	reportPatience = 2 * time.Second
	reportPause    = 100 * time.Millisecond
)

// A notice says what has become of an action. The zero value stands for no message.
type notice struct {
	Tone string // a class of style.css
	Text string
}

// succeeded returns the notice of an action that has had its whole effect.
func succeeded(format string, args ...any) notice {
	return notice{"good", fmt.Sprintf(format, args...)}
}

// underway returns the notice of an action whose effect is not complete yet.
func underway(format string, args ...any) notice {
	return notice{"degraded", fmt.Sprintf(format, args...)}
}

// thwarted returns the notice of an action that was carried out, but does not have the intended effect.
func thwarted(format string, args ...any) notice {
	return notice{"bad", fmt.Sprintf(format, args...)}
}

// issueReceipt returns the receipt of an action that has just ended.
func (c *call) issueReceipt(name string, result any) string {
	c.query.Set("at", time.Now().UTC().Format(time.RFC3339Nano))
	if c.written != 0 {
		c.query.Set("revision", fmt.Sprint(uint64(c.written)))
	}
	if d, ok := result.(discarded); ok {
		c.query.Set("count", fmt.Sprint(d.Count))
	}
	receipt := name + "?" + c.query.Encode()
	earlier := c.issuedHashes()
	hashes := append(earlier[max(0, len(earlier)-keptReceipts+1):], hashOf(receipt))
	c.setCookie(receiptCookie, strings.Join(hashes, "."), 0)
	return receipt
}

// issuedHashes returns the hashes of the browser's latest receipts, oldest first.
func (c *call) issuedHashes() []string {
	cookie, err := c.r.Cookie(receiptCookie)
	if err != nil {
		return nil
	}
	return strings.Split(cookie.Value, ".")
}

func hashOf(receipt string) string {
	sum := sha256.Sum256([]byte(receipt))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

// awaitReport keeps the next page from showing the state before the action.
func (c *call) awaitReport(receipt string) {
	began := time.Now()
	for {
		n, err := c.readReport(receipt)
		if n.Text != "" || err != nil || time.Since(began) > reportPatience || !syncx.Sleep(c.ctx(), reportPause) {
			return
		}
	}
}

// reportOn returns the message of a page with the given receipt, which may be empty.
func (c *call) reportOn(receipt string) notice {
	if !slices.Contains(c.issuedHashes(), hashOf(receipt)) {
		return notice{}
	}
	n, err := c.readReport(receipt)
	switch {
	case err == nil:
		return n
	case isAbsent(err), errors.Is(err, node.ErrInvalid), errors.Is(err, ErrForbidden):
		return notice{}
	}
	return underway("The result of the action cannot be read now: %s", c.discloseError(err).Message)
}

func (c *call) readReport(receipt string) (notice, error) {
	name, rawQuery, _ := strings.Cut(receipt, "?")
	a, isAction := actions()[name]
	query, err := url.ParseQuery(rawQuery)
	if !isAction || err != nil {
		return notice{}, node.ErrInvalid
	}
	// A sender can write both a receipt and its cookie, for any page. So the report needs the permission of its own page.
	all := pages()
	own := all[slices.IndexFunc(all, func(p page) bool { return p.Name == a.Back })]
	if err := c.require(own.permission); err != nil {
		return notice{}, err
	}
	reader := *c
	reader.query = query
	at := reader.requiredTime("at")
	switch {
	case reader.err != nil:
		return notice{}, reader.err
	case a.report != nil:
		n, err := a.report(&reader)
		return n, cmp.Or(reader.err, err)
	case time.Since(at).Abs() < doneLifetime: // Another node, with another clock, may have issued the receipt.
		return succeeded("%s", a.done(&reader)), nil
	}
	return notice{}, nil
}

// quoted returns a parameter for a message.
func (c *call) quoted(param string) string { return quote(c.query.Get(param)) }
