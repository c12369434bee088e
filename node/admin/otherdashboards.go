package admin

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

const (
	// urlTopic is the topic under which a node answers with Options.URL.
	urlTopic = "oarlock/admin-url"
	// urlPatience is short, because a node that has just frozen would delay every page.
	urlPatience        = 250 * time.Millisecond
	urlLifetime        = 10 * time.Second
	maxOtherDashboards = 8
)

// A dashboardLink leads to the dashboard of another node. Each page has these links, because they cannot be
// loaded any more when they are needed.
type dashboardLink struct {
	Name, URL string
	Up        bool
}

// lastURLs keeps the last answers, which also serve a node that is partitioned. The map is replaced, never changed.
type lastURLs struct {
	byNode atomic.Pointer[map[string]knownURL] // by UUID
}

type knownURL struct {
	url      string // empty if the node has no usable address
	nodeAddr string
	asked    time.Time
}

// announceURL lets other nodes link to a handler. It panics if address is malformed.
func announceURL(n *node.Node, address string) {
	if address == "" {
		return
	}
	if _, ok := parseURL(address); !ok {
		panic("admin.Handler: Options.URL must begin with http:// or https:// and a host, and have no user, query or fragment")
	}
	// An error means that an earlier handler has announced its address, which serves as well.
	_, _ = n.Answer(urlTopic, func(context.Context, string, []byte) ([]byte, error) { return []byte(address), nil })
}

// otherDashboards prefers the nodes with replicas, which are the most likely to last.
func (c *call) otherDashboards(h node.Health) (links []dashboardLink) {
	others := slices.DeleteFunc(slices.Clone(h.Members), func(m node.MemberHealth) bool {
		isFormer := m.Removed || !m.Up && m.Replicas == 0
		return m.ID == c.node.ID() || isFormer
	})
	slices.SortStableFunc(others, func(a, b node.MemberHealth) int { return min(b.Replicas, 1) - min(a.Replicas, 1) })
	others = others[:min(len(others), maxOtherDashboards)]

	ctx, cancel := context.WithTimeout(c.ctx(), c.allow(urlPatience))
	defer cancel()
	state := bridge.State[lastURLs](c.node)
	last := *cmp.Or(state.byNode.Load(), &map[string]knownURL{})
	urls := syncx.Map(others, func(m node.MemberHealth) knownURL {
		k := last[m.ID]
		isFresh := k.nodeAddr == m.Addr && time.Since(k.asked) < urlLifetime
		if !m.Up || isFresh {
			return k
		}
		k.nodeAddr = m.Addr
		k.asked = time.Now()
		if answer, err := c.node.Ask(ctx, m.ID, urlTopic, nil); err == nil {
			k.url = dashboardURL(string(answer), m.Addr)
		}
		return k
	})
	known := map[string]knownURL{}
	for i, m := range others {
		known[m.ID] = urls[i]
		if urls[i].url != "" {
			links = append(links, dashboardLink{Name: m.Label(), URL: urls[i].url, Up: m.Up})
		}
	}
	state.byNode.Store(&known)
	return links
}

// dashboardURL returns the address of a node's overview, given its Options.URL and its address in the
// cluster. It returns "" if a browser cannot use the address.
func dashboardURL(announced, nodeAddr string) string {
	u, ok := parseURL(announced)
	if !ok {
		return ""
	}
	nodeHost, _, _ := net.SplitHostPort(nodeAddr) // Gossip has checked the address.
	// On another machine, loopback would lead to the reader's own computer.
	if isLoopback(u.Hostname()) && !isLoopback(nodeHost) {
		return ""
	}
	if net.ParseIP(u.Hostname()).IsUnspecified() {
		u.Host = net.JoinHostPort(nodeHost, u.Port())
	}
	return u.JoinPath("ui", homePage).String()
}

func parseURL(address string) (_ *url.URL, ok bool) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, false
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	// These parts may have credentials, which every viewer would see.
	hasExtras := u.User != nil || u.RawQuery != "" || u.Fragment != ""
	return u, isHTTP && u.Hostname() != "" && !hasExtras
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
