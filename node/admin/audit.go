package admin

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	keptChanges     = 100     // changes that the timeline shows
	maxAuditedQuery = 4 << 10 // bytes
)

// record writes the audit line of a change, and adds a successful change to the timeline.
func (c *call) record(rt route, err error) {
	if c.repeated && err == nil {
		return
	}
	action := rt.name
	if rt.name == "record" {
		action = strings.ToLower(rt.method)
	} else if rt.method != http.MethodPost {
		action = strings.ToLower(rt.method) + "-" + rt.name
	}
	query := c.r.URL.RawQuery
	attrs := []any{
		"action", action, "user", Printable(c.access.User), "remote", c.r.RemoteAddr,
		"query", Printable(query[:min(len(query), maxAuditedQuery)]),
	}
	if rt.hasBody {
		attrs = append(attrs, "bytes", len(c.body))
	}
	if len(c.bodyKeys) > 0 {
		attrs = append(attrs, "count", len(c.bodyKeys), "keys", fmt.Sprintf("%.*s", maxAuditedQuery, fmt.Sprintf("%q", c.bodyKeys)))
	}
	log := cmp.Or(c.audit, slog.Default())
	if err != nil {
		e := errorOf(err)
		log.WarnContext(c.ctx(), "oarlock admin change", append(attrs, "outcome", e.Code, "err", Printable(e.Message))...)
		return
	}
	log.InfoContext(c.ctx(), "oarlock admin change", append(attrs, "outcome", "ok")...)

	text := fmt.Sprintf("%s ran %s", Printable(cmp.Or(c.access.User, "an operator")), action)
	for _, param := range slices.Sorted(maps.Keys(c.query)) {
		text += " " + param + "=" + Printable(c.query.Get(param))
	}
	c.changes.add(Event{Time: time.Now(), Kind: "admin", Text: text})
	c.health.forget()
	c.lockSummary.forget()
}

// changeLog keeps the latest changes that were made through one handler.
type changeLog struct {
	mu     sync.Mutex // guards events
	events []Event
}

func (l *changeLog) add(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events[max(0, len(l.events)-keptChanges+1):], e)
}

func (l *changeLog) list() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.events)
}
