// Package aging gives a new cluster what months of use leave behind: long logs, many timers and many
// departed members.
//
// The fault lab also compiles the package against the previous release, so it may use only that API.
package aging

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/node"
)

const (
	lockValueBytes = 64 << 10
	writers        = 64
)

// An Age says how much a cluster has been through. The zero value is a new cluster.
type Age struct {
	LogMiB   int // in each shard, from locks that were released
	Timers   int // records with a TTL in each shard
	Departed int // members that have crashed or shut down
}

// Fill writes the logs and the timers of the first shards.
func (a Age) Fill(ctx context.Context, n *node.Node, shards int) error {
	writes, ctx := errgroup.WithContext(ctx)
	writes.SetLimit(writers)
	for s := range shards {
		writes.Go(func() error { return a.lengthenLog(ctx, n.ShardAt(s+1)) }) // Stops with its writes.
	}
	for i := range a.Timers * shards {
		writes.Go(func() error { // Stops with its write.
			_, err := n.ShardAt(i%shards+1).Put(ctx, fmt.Sprint("aged/", i), nil, &node.PutOptions{TTL: 24 * time.Hour})
			return err
		})
	}
	return writes.Wait()
}

func (a Age) lengthenLog(ctx context.Context, s *node.Shard) error {
	value := make([]byte, lockValueBytes)
	_, _ = rand.Read(value) // It never fails.
	for range (a.LogMiB << 20) / lockValueBytes {
		l, err := s.Lock(ctx, "aged", &node.LockOptions{Value: value})
		if err != nil {
			return err
		}
		if err := l.Unlock(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Apply ages the cluster of a node with real sockets, which was opened with the given configuration.
func (a Age) Apply(ctx context.Context, n *node.Node, c node.Config, shards int) error {
	if a == (Age{}) {
		return nil
	}
	host, _, err := net.SplitHostPort(n.Addr())
	if err != nil {
		return err
	}
	if err := n.Ready(ctx); err != nil {
		return err
	}
	c.Bind, c.Join, c.Logger = net.JoinHostPort(host, "0"), []string{n.Addr()}, hclog.NewNullLogger()
	c.NoReplicas, c.Ephemeral, c.Tags = true, false, nil
	c.Bootstrap, c.Shards, c.Replicas = 0, 0, 0
	var clients errgroup.Group
	clients.SetLimit(10)
	for i := range a.Departed {
		clients.Go(func() error { return joinAndDepart(ctx, c, i) }) // Stops with the client.
	}
	if err := clients.Wait(); err != nil {
		return fmt.Errorf("add a departed member: %w", err)
	}
	return a.Fill(ctx, n, shards)
}

// joinAndDepart runs client i until it is ready. Every other client then goes without notice.
func joinAndDepart(ctx context.Context, c node.Config, i int) (err error) {
	c.Name = fmt.Sprint("departed-", i)
	c.Dir, err = os.MkdirTemp("", "oarlock-departed-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(c.Dir) }() // The result does not depend on this.
	n, err := node.Open(ctx, c)
	if err != nil {
		return err
	}
	err = n.Ready(ctx)
	if err != nil || i%2 == 0 {
		return errors.Join(err, n.Close())
	}
	return n.Shutdown(ctx)
}
