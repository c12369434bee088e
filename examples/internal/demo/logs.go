//go:build unix

package demo

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
)

// A record is one line of slog's JSON handler.
type record map[string]json.RawMessage

func (r record) get(key string) (value string) {
	if json.Unmarshal(r[key], &value) != nil {
		return string(r[key])
	}
	return value
}

// String returns the message and the sorted attributes.
func (r record) String() string {
	words := []string{r.get(slog.MessageKey)}
	for _, key := range slices.Sorted(maps.Keys(r)) {
		if key != slog.MessageKey && key != slog.LevelKey && key != slog.TimeKey {
			words = append(words, key+"="+r.get(key))
		}
	}
	return strings.Join(words, " ")
}

type line struct{ process, text string }

// Await waits until each of the processes has logged a line that contains the text. It considers the
// lines since the last Await or fault.
func (c *Cluster) Await(text string, names ...string) {
	for _, name := range names {
		c.until(fmt.Sprintf("%s to log %q", name, text), func() bool {
			return slices.ContainsFunc(c.unread, func(l line) bool { return l.process == name && strings.Contains(l.text, text) })
		})
	}
	c.unread = nil
}

// Next waits for the next line that contains the text, and returns the name of its process.
func (c *Cluster) Next(text string) (name string) {
	c.unread = nil
	c.until(fmt.Sprintf("a process to log %q", text), func() bool {
		if last := len(c.unread) - 1; last >= 0 && strings.Contains(c.unread[last].text, text) {
			name = c.unread[last].process
		}
		return name != ""
	})
	return name
}

// until prints the logs until done returns true.
func (c *Cluster) until(what string, done func() bool) {
	for c.err == nil && !done() {
		if heard, err := c.cast.Next(c.ctx); err != nil {
			c.err = fmt.Errorf("wait for %s: %w", what, err)
		} else if !heard.Over {
			c.receive(c.processes[heard.From.Name], heard.Report)
		}
	}
}

func (c *Cluster) receive(p *process, r record) {
	c.Printf("  %s: %s", p.Name, r)
	c.unread = append(c.unread, line{p.Name, r.String()})
	switch message := r.get(slog.MessageKey); {
	case message == listeningMessage:
		p.Addr = r.get("addr")
	case message == readyMessage:
		p.ready, p.http = true, strings.TrimPrefix(r.get("http"), "http://")
	case r.get(slog.LevelKey) == slog.LevelError.String() && !c.faulty && p.ready:
		c.err = fmt.Errorf("%w: %s: %s", errWrong, p.Name, r)
	}
}
