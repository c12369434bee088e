package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

// How long one request waits for a drain.
const (
	minDrainWait     = time.Second
	defaultDrainWait = 2 * time.Second
	maxDrainWait     = time.Hour
)

// continueDrainHeader says that a request repeats an earlier one, and must not begin a drain.
const continueDrainHeader = "Oarlock-Continue-Drain"

// Drain is the progress of a node's drain.
type Drain struct {
	Node     string `json:"node"` // name
	ID       string `json:"id"`
	Done     bool   `json:"done"`
	Replicas int    `json:"replicas"`         // replicas that are still assigned to the node
	Detail   string `json:"detail,omitempty"` // why the drain is not done
	// Unconfirmed means that the node has not answered yet, so the drain may not have begun. After an answer without
	// this field, send the header "Oarlock-Continue-Drain: true". Such a repeat begins no drain, and fails with a conflict
	// if an Undrain, a restart or a pause of two minutes has ended the drain.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// Drain moves all replicas off the node with the given name or UUID, and waits until none is left
// or ctx ends. It calls progress, unless that is nil, about every 2 s and at the end. The node keeps
// draining for two minutes after Drain has failed. The errors are those of [node.Node.FindMember]
// and [node.Node.DrainNode].
func (c *Client) Drain(ctx context.Context, nameOrID string, progress func(Drain)) error {
	for last := (Drain{}); !last.Done; {
		now, err := c.pollDrain(ctx, nameOrID, last)
		switch {
		case err != nil && ctx.Err() != nil && last.Detail != "":
			return fmt.Errorf("drain node %s: %s left: %s: %w", last.Node, count(last.Replicas, "replica"), last.Detail, context.Cause(ctx))
		case err != nil:
			return err
		}
		last = now
		if progress != nil {
			progress(now)
		}
	}
	return nil
}

// pollDrain begins a drain, or continues it if last is the answer to an earlier request.
func (c *Client) pollDrain(ctx context.Context, nameOrID string, last Drain) (Drain, error) {
	// The name may pass to a replacement meanwhile.
	req, err := c.newRequest(ctx, http.MethodPost, "drain", url.Values{"node": {cmp.Or(last.ID, nameOrID)}}, nil)
	if err != nil {
		return Drain{}, err
	}
	if last.ID != "" && !last.Unconfirmed {
		req.Header.Set(continueDrainHeader, "true")
	}
	return exchange[Drain](c, req, isChange(http.MethodPost, "drain"))
}

// Undrain undoes the drain of the node with the given name or UUID. The errors are those of
// [node.Node.FindMember] and [node.Node.UndrainNode].
func (c *Client) Undrain(ctx context.Context, nameOrID string) error {
	return post(ctx, c, "undrain", url.Values{"node": {nameOrID}})
}

// Remove permanently removes the node with the given name or UUID; see [node.Node.Remove]. Unless
// force is set, it fails with [node.ErrConflict] if the node is running and has not been drained.
func (c *Client) Remove(ctx context.Context, nameOrID string, force bool) error {
	return post(ctx, c, "remove", url.Values{"node": {nameOrID}, "force": {strconv.FormatBool(force)}})
}

func (c *call) drain() (Drain, error) {
	wait := cmp.Or(c.duration("wait"), defaultDrainWait)
	if wait < minDrainWait || wait > maxDrainWait {
		c.reject("wait", "give 1s to 1h")
	}
	m, err := c.member()
	if err != nil {
		return Drain{}, err
	}
	ctx, cancel := context.WithTimeout(c.ctx(), wait)
	defer cancel()
	if c.flag("continued") || c.r.Header.Get(continueDrainHeader) == "true" { // A form cannot set a header.
		ctx = base.WithContinuedDrain(ctx)
	}
	err = c.node.DrainNode(ctx, m.ID)
	d := Drain{Node: m.Label(), ID: m.ID, Done: err == nil}
	d.Unconfirmed = errors.Is(err, base.ErrDrainUnconfirmed) && !m.Draining // Gossip confirms a drain whose replies were lost.
	if errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, node.ErrNoQuorum) && c.ctx().Err() == nil {
		d.Detail, err, c.repeated = drainDetail(err), nil, m.Draining
	}
	for _, s := range c.node.Status().Shards {
		if !d.Done && slices.Contains(s.Replicas, m.ID) {
			d.Replicas++
		}
	}
	return d, err
}

// drainDetail reduces the error of an unfinished drain to the obstacle. The full text lists up to
// 513 shards.
func drainDetail(err error) string {
	text := strings.TrimRight(strings.TrimSuffix(err.Error(), context.DeadlineExceeded.Error()), ": \n")
	return regexp.MustCompile(`^.*replicas of shards [0-9, ]+: `).ReplaceAllString(text, "")
}

func (c *call) undrain() error {
	m, err := c.member()
	if err != nil {
		return err
	}
	return c.node.UndrainNode(c.ctx(), m.ID)
}

func (c *call) remove() error {
	force := c.flag("force")
	m, err := c.member()
	if err != nil {
		return err
	}
	if drained := m.Draining && !m.Agreed; m.State == node.MemberAlive && !drained && !force {
		return fmt.Errorf("remove node %s: %w: the node is running: drain it first, or force the removal", m.Label(), node.ErrConflict)
	}
	return c.node.Remove(c.ctx(), m.ID)
}

// member returns the node that the request names.
func (c *call) member() (node.Member, error) {
	name := c.required("node")
	if c.err != nil {
		return node.Member{}, c.err
	}
	return c.node.FindMember(name)
}
