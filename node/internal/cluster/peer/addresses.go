package peer

import (
	"context"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// openAddresses loads the remembered addresses and writes this process's own address before any
// peer learns it. A copy of the directory that is made from now on can therefore locate the
// original. It returns the previous process's address.
func (c *Client) openAddresses() (former string) {
	var err error
	c.Known, err = datadir.LoadAddresses(c.dir)
	if err != nil {
		c.rt.DirectLog.Warn("cannot read the cluster's last known addresses", "err", err)
	}
	former = c.Known.Previous()
	c.saveAddresses(c.Known.Peers())
	return former
}

func (c *Client) saveAddresses(peers map[string]string) {
	if err := c.Known.Update(c.Addr(), peers); err != nil {
		c.rt.Log.Warn("cannot save the cluster's addresses", "err", err)
	}
}

// saveNames remembers the names that belong to the remembered addresses. Gossip does not know a node that
// has been absent since the whole cluster stopped.
func (c *Client) saveNames() {
	names := map[string]string{}
	for id := range c.Known.Peers() {
		m, _ := c.Gossip.Member(id)
		if name := c.Name(id); name != "" && !m.NoReplicas {
			names[id] = name
		}
	}
	if maps.Equal(names, c.dir.State().PeerNames) {
		return
	}
	err := c.dir.Update(func(st *datadir.State) bool {
		st.PeerNames = names
		return true
	})
	if err != nil {
		c.rt.Log.Warn("cannot save the names of the peers", "err", err)
	}
}

// RememberAddresses keeps the stored addresses and names of the peers up to date until ctx ends.
func (c *Client) RememberAddresses(ctx context.Context, cluster string, withReplicas func() []string) {
	expired := func(id string) bool { return c.departedFor(id, departedLifetime) }
	save := func() {
		remembered := c.Known.Peers()
		maps.DeleteFunc(remembered, func(id, _ string) bool { return expired(id) && !c.stranded() })
		members := slices.DeleteFunc(c.Gossip.Members(), func(m membership.Member) bool { return expired(m.ID) })
		c.saveAddresses(datadir.MergeAddresses(remembered, members, c.rt.ID.Node, cluster, withReplicas()))
		c.saveNames()
	}
	for wait := datadir.AddressSaveDelay; ; wait = datadir.AddressSaveInterval {
		changed := c.Gossip.Changed()
		save()
		if !syncx.SleepOrWake(ctx, changed, departedLifetime/10) {
			return
		}
		if !syncx.Sleep(ctx, wait) {
			save()
			return
		}
	}
}
