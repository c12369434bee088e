//go:build unix

package demo

import (
	"fmt"
	"slices"
	"strings"
)

// AwaitAny is like Await, but a line of any process is enough.
func (c *Cluster) AwaitAny(text string) {
	c.until(fmt.Sprintf("a process to log %q", text), func() bool {
		return slices.ContainsFunc(c.unread, func(l line) bool { return strings.Contains(l.text, text) })
	})
	c.unread = nil
}
