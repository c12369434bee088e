package node

import (
	"errors"
	"fmt"
	"strings"

	"github.com/oarlock/oarlock/membership"
)

// SetTags replaces all of this node's gossiped tags; nil removes them. The limits of Config.Tags
// apply. Members shows the new tags on this node at once, and on other nodes after a few gossip
// rounds. No quorum is needed. Tags are not stored: a restarted node has Config.Tags again.
//
// SetTags copies the map. After an error, ErrInvalid or ErrClosed, the tags are unchanged.
func (n *Node) SetTags(tags map[string]string) error {
	c := n.cfg
	c.Tags = tags
	if c.Advertise == "" {
		// With a wildcard bind, the gossiped host is longer than the configured one.
		c.Advertise = n.Addr()[:strings.LastIndex(n.Addr(), ":")]
	}
	var p configErrors
	c.validateTags(&p)
	if err := errors.Join(p.errs...); err != nil {
		return fmt.Errorf("set tags: %w", err)
	}

	switch err := n.peers.Gossip.Update(func(r *membership.Record) { r.Tags = tags }); {
	case errors.Is(err, membership.ErrClosed):
		return fmt.Errorf("set tags: %w", n.rt.ClosedErr())
	case err != nil:
		return fmt.Errorf("set tags: %w: %w", ErrInvalid, err)
	}
	return nil
}
