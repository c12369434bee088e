package admin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oarlock/oarlock/node"
)

// This file lets confirmations and messages name the holder of a lock. Only PermRead shows holders. A holder
// that cannot be read is left out, because that must not prevent a release.

// A grantKind says what a token stands for. Receipts carry the values.
type grantKind string

const (
	grantLock       grantKind = "lock"
	grantPermit     grantKind = "permit"
	grantDelay      grantKind = "lock-delay"
	grantJob        grantKind = "job"
	grantLeadership grantKind = "leadership"
)

// findGrant looks for the request's token among the lock, the job and the election of the request's name. The
// results are empty if the grant is not found.
func (c *call) findGrant() (kind grantKind, holder string) {
	token := node.Token(c.number("token"))
	if !c.access.Has(PermRead) || token == 0 {
		return "", ""
	}
	l, _ := c.lock()
	at := slices.IndexFunc(l.Holders, func(p Party) bool { return p.Token == token })
	switch {
	case at >= 0 && l.Permits > 0:
		return grantPermit, l.Holders[at].Node
	case at >= 0:
		return grantLock, l.Holders[at].Node
	case l.Closed == token:
		return grantDelay, ""
	}
	if job, _ := c.job(); job.State == node.JobRunning && job.Token == token {
		return grantJob, job.Holder.Label()
	}
	if e, _ := c.election(); e.Token == token {
		return grantLeadership, e.Node
	}
	return "", ""
}

func (c *call) grantHolder() string {
	_, holder := c.findGrant()
	return holder
}

// noteGrant keeps the holder for the message, because the release forgets it.
func (c *call) noteGrant() error {
	kind, holder := c.findGrant()
	if kind != "" {
		c.query.Set("kind", string(kind))
	}
	if holder != "" {
		c.query.Set("holder", holder)
	}
	return nil
}

func (c *call) describeRelease() string {
	name := c.quoted("name")
	holder := c.query.Get("holder")
	switch grantKind(c.query.Get("kind")) {
	case grantLock:
		return fmt.Sprintf("The lock %s was taken from %s.", name, holder)
	case grantPermit:
		return fmt.Sprintf("A permit of %s was taken from %s.", name, holder)
	case grantDelay:
		return fmt.Sprintf("The lock-delay of %s was ended.", name)
	case grantJob:
		return fmt.Sprintf("The run of the job %s was taken from %s.", name, holder)
	case grantLeadership:
		return fmt.Sprintf("The leadership of %s was taken from %s.", name, holder)
	}
	return fmt.Sprintf("The hold on %s with the token %d was released.", name, c.number("token"))
}

func (c *call) lockHolders() string {
	if !c.access.Has(PermRead) {
		return ""
	}
	l, _ := c.lock()
	return l.holderNames()
}

// holderNames names each node once, and counts many.
func (l Lock) holderNames() string {
	const named = 8
	var names []string
	for _, p := range l.Holders {
		names = append(names, p.Node)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > named {
		return count(len(names), "node")
	}
	return strings.Join(names, ", ")
}

// noteHolders lets a report tell the lock's current holders from later ones, whose tokens are higher.
func (c *call) noteHolders() error {
	l, err := c.lock()
	if err != nil && !errors.Is(err, node.ErrNotFound) { // The route says that nobody holds the lock.
		return err
	}
	var latest node.Token
	for _, p := range l.Holders {
		latest = max(latest, p.Token)
	}
	c.query.Set("token", strconv.FormatUint(uint64(latest), 10))
	if c.access.Has(PermRead) {
		c.query.Set("holder", l.holderNames())
	}
	return nil
}
