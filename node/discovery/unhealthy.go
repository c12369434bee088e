package discovery

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

const (
	// unhealthyTopic is where a node's healthTable answers. An empty question asks for the node's
	// unhealthy instances. Any other question is a healthUpdate from the same node.
	unhealthyTopic = keyPrefix + "unhealthy"

	askTimeout = 2 * time.Second
	maxReason  = 1024 // bytes
)

// An UnhealthyInstance is an instance whose call of Register is running but cannot list it.
type UnhealthyInstance struct {
	Instance
	// Reason is up to 1 KiB of the latest error of the health check or the registration.
	Reason string `json:"reason"`
	// Since is when the instance was delisted or first failed, on its node's clock.
	Since time.Time `json:"since"`
}

// Unhealthy returns the instances that are not listed, with the reasons, by service name and sorted
// by address. It asks every live node, takes at most 2 s and needs no quorum. If a node does not
// answer, Unhealthy returns the other nodes' instances and the first error.
func Unhealthy(ctx context.Context, n *node.Node) (map[string][]UnhealthyInstance, error) {
	if err := validateNode(n); err != nil {
		return nil, fmt.Errorf("list unhealthy instances: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, bridge.Allow(n, askTimeout))
	defer cancel()
	members := slices.DeleteFunc(slices.Collect(n.Members()), func(m node.Member) bool {
		return m.State == node.MemberFailed || m.State == node.MemberLeft
	})
	answers, errs := syncx.TryMap(members, func(m node.Member) ([]UnhealthyInstance, error) { return askHealthTable(ctx, n, m) })

	all := slices.Concat(answers...)
	slices.SortStableFunc(all, func(a, b UnhealthyInstance) int { return strings.Compare(a.Addr, b.Addr) })
	byName := map[string][]UnhealthyInstance{}
	for _, u := range all {
		byName[u.Name] = append(byName[u.Name], u)
	}
	return byName, cmp.Or(errs...)
}

func askHealthTable(ctx context.Context, n *node.Node, m node.Member) (instances []UnhealthyInstance, err error) {
	answer, err := n.Ask(ctx, m.ID, unhealthyTopic, nil)
	if err == nil {
		err = json.Unmarshal(answer, &instances)
	}
	if err != nil && !errors.Is(err, node.ErrNotFound) {
		return nil, fmt.Errorf("list the unhealthy instances of node %q: %w", m.Name, err)
	}
	return instances, nil
}

// A healthTable holds the unhealthy instances of one node in memory, so that a failing check causes no
// writes. The calls of Register share nothing but their node, so they too reach it through Ask.
type healthTable struct {
	nodeID string

	mu        sync.Mutex // guards instances
	instances map[string]UnhealthyInstance
}

// A healthUpdate sets the healthTable's entry for one call of Register. An empty Reason removes the entry.
type healthUpdate struct {
	Call  string
	Entry UnhealthyInstance
}

func (b *healthTable) answer(_ context.Context, from string, question []byte) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(question) == 0 || from != b.nodeID {
		return json.Marshal(slices.Collect(maps.Values(b.instances)))
	}
	var n healthUpdate
	if err := json.Unmarshal(question, &n); err != nil {
		return nil, err
	}
	if n.Entry.Reason == "" {
		delete(b.instances, n.Call)
	} else {
		b.instances[n.Call] = n.Entry
	}
	return nil, nil
}

// A reporter keeps the healthTable's entry for one call of Register up to date.
type reporter struct {
	node   *node.Node
	posted healthUpdate
}

func newReporter(n *node.Node, instance Instance) *reporter {
	b := &healthTable{nodeID: n.ID(), instances: map[string]UnhealthyInstance{}}
	_, _ = n.Answer(unhealthyTopic, b.answer) // The first healthTable stays for the life of the node.
	return &reporter{n, healthUpdate{Call: rand.Text(), Entry: UnhealthyInstance{Instance: instance}}}
}

// post sets the reason why the instance is not listed. Nil removes the entry.
func (r *reporter) post(reason error) {
	next := r.posted
	if reason == nil {
		next.Entry.Reason, next.Entry.Since = "", time.Time{}
	} else {
		text := reason.Error()
		next.Entry.Reason = strings.ToValidUTF8(text[:min(len(text), maxReason)], "")
		next.Entry.Since = cmp.Or(next.Entry.Since, time.Now().UTC())
	}
	// Before the node has joined a cluster, Ask would wait and hold up the health checks.
	if next.Entry.Reason == r.posted.Entry.Reason || len(slices.Collect(r.node.Shards())) == 0 {
		return
	}
	question, err := json.Marshal(next)
	if err == nil {
		_, err = r.node.Ask(context.Background(), r.node.ID(), unhealthyTopic, question)
	}
	if err == nil { // Otherwise the next report tries again.
		r.posted = next
	}
}
