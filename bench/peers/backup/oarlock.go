//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
)

type oarlock struct {
	s    settings
	node *node.Node
}

func (o *oarlock) open(ctx context.Context) (err error) {
	addr := func(i int) string { return fmt.Sprint("127.0.0.1:", o.s.port+i) }
	name := fmt.Sprint("oarlock-", o.s.index)
	o.node, err = node.Open(ctx, node.Config{
		Name: name, Dir: filepath.Join(o.s.dir, name), Bind: addr(o.s.index), Join: []string{addr(0), addr(1), addr(2)},
		Bootstrap: members, Shards: shards, Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	return o.node.Ready(ctx)
}

func (o *oarlock) put(ctx context.Context, shard int, keys []string, values [][]byte) error {
	var txn node.Txn
	for i, key := range keys {
		txn.Then = append(txn.Then, node.PutOp(key, values[i], nil))
	}
	_, err := o.node.ShardAt(shard).Txn(ctx, txn)
	return err
}

func (o *oarlock) has(ctx context.Context, shard int, key string) bool {
	_, err := o.node.ShardAt(shard).Get(ctx, key)
	return err == nil
}

func (o *oarlock) hold(ctx context.Context) error {
	for s := range o.node.Shards() {
		if _, err := s.Lock(ctx, o.node.Name(), &node.LockOptions{TTL: leaseTTL}); err != nil {
			return err
		}
	}
	return nil
}

// lost counts sessions, and also the leases of shard owners, which last only 0.8 s.
func (o *oarlock) lost() uint64 {
	s := o.node.Stats()
	return s.SessionsLost + s.OwnershipsLapsed
}

func (o *oarlock) backup(ctx context.Context, w io.Writer) error {
	_, err := o.node.Backup(ctx, w, nil)
	return err
}

func (o *oarlock) restore(ctx context.Context, file, dir string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = node.Restore(ctx, dir, []io.ReadSeeker{f}, nil)
	return err
}

func (o *oarlock) count(ctx context.Context, dir string) (records int, err error) {
	n, err := node.Open(ctx, node.Config{Name: "restored", Dir: dir, Bind: "127.0.0.1:0", Logger: hclog.NewNullLogger()})
	if err != nil {
		return 0, err
	}
	defer n.Close()
	if err := n.Ready(ctx); err != nil {
		return 0, err
	}
	for s := range n.Shards() {
		list, err := s.List(ctx, "data/", &node.ListOptions{KeysOnly: true})
		if err != nil {
			return 0, err
		}
		for _, err := range list.All() {
			if err != nil {
				return 0, err
			}
			records++
		}
	}
	return records, nil
}
