//go:build integration

package main

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// A span is what the exporter prints.
type span struct {
	Name                string
	SpanContext, Parent struct{ TraceID, SpanID string }
	Attributes          []struct {
		Key   string
		Value struct{ Value any }
	}
}

func (s span) isRoot() bool { return strings.Trim(s.Parent.SpanID, "0") == "" }

func (s span) attribute(key string) string {
	for _, a := range s.Attributes {
		if a.Key == key {
			return fmt.Sprint(a.Value.Value)
		}
	}
	return ""
}

func (d *deployment) addSpan(s span) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.spans = append(d.spans, s)
}

func (d *deployment) findSpans(match func(span) bool) []span {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.spans), func(s span) bool { return !match(s) })
}

// checkRequestTraces sends each process a request without a trace header. Each request must be one trace,
// in which the holder's span descends from the span of the process that the client has reached.
func (d *deployment) checkRequestTraces() {
	const path = "/tenants/1/relay"
	for _, p := range d.pods {
		_, err := send(http.MethodGet, p.http+path, "")
		must(d.t, err)
	}
	isRequest := func(s span) bool { return s.attribute("url.path") == path }
	var roots []span
	await(d.t, "a trace across two processes", func() bool {
		roots = d.findSpans(func(s span) bool { return isRequest(s) && s.isRoot() })
		forwards := d.findSpans(func(s span) bool { return s.attribute("oarlock.holder") != "" && hasParentIn(roots, s) })
		answers := d.findSpans(func(s span) bool { return isRequest(s) && hasParentIn(forwards, s) })
		return len(roots) >= len(d.pods) && len(answers) > 0
	})
	if len(roots) != len(d.pods) {
		d.t.Errorf("got %d traces for %d requests", len(roots), len(d.pods))
	}
}

func hasParentIn(spans []span, child span) bool {
	return slices.ContainsFunc(spans, func(s span) bool { return s.SpanContext == child.Parent })
}

// checkRootSpans requires that only requests, the loop's wake-ups, and the starts and stops of tasks begin traces.
func (d *deployment) checkRootSpans() {
	counts := map[string]int{}
	for _, s := range d.findSpans(span.isRoot) {
		if s.attribute("url.path") == "" && s.Name != "wake again" {
			counts[s.Name]++
		}
	}
	if len(counts) != 2 || counts["oarlock task start"] == 0 || counts["oarlock task stop"] == 0 {
		d.t.Errorf("got the root spans %v beside those of requests, want the starts and stops of tasks", counts)
	}
}
