//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
)

const (
	poolName   = "mailboxes"
	partitions = 256 // a multiple of the number of shards, and many for each worker
	tenants    = 1000
	hotTenant  = "tenant-7"
	pollEvery  = 250 * time.Millisecond
)

// A service is the part to copy. It processes the mailboxes of the tenants whose partitions this
// process holds, and keeps a cursor for each.
type service struct {
	node *node.Node
	done func([]stint) // reports the work of one callback, for the audit
}

// run works until ctx ends or the node shuts down.
func (s *service) run(ctx context.Context) error {
	p, err := pool.Open(ctx, s.node, poolName, partitions)
	if err != nil {
		return err
	}
	defer p.Close()
	return p.Own(ctx, &pool.OwnOptions{Load: &pool.LoadOptions{Interval: time.Second}}, s.work)
}

// work processes the tenants of one partition. No other process handles them meanwhile, so their
// cursors can stay in memory until the partition is handed over.
func (s *service) work(ctx context.Context, part *pool.Partition) error {
	var stints []stint
	for i := range tenants {
		if tenant := fmt.Sprint("tenant-", i); part.Contains(tenant) {
			cursor, err := s.loadCursor(ctx, tenant)
			if err != nil {
				return err
			}
			stints = append(stints, stint{Tenant: tenant, Token: part.Token(), From: cursor, To: cursor, Began: time.Now().UnixNano()})
		}
	}
	poll := time.NewTicker(pollEvery)
	defer poll.Stop()
	for {
		select {
		case <-poll.C:
			for i := range stints {
				messages := process(stints[i].Tenant)
				stints[i].To += messages
				part.AddLoad(float64(messages))
			}
		case <-ctx.Done():
			return s.saveCursors(ctx, part, stints)
		}
	}
}

// process stands for the real work. It returns the number of messages that it handled.
func process(tenant string) int {
	if tenant == hotTenant {
		return 300
	}
	return 2
}

func (s *service) loadCursor(ctx context.Context, tenant string) (int, error) {
	record, err := s.node.Shard(tenant).Get(ctx, "cursors/"+tenant)
	if errors.Is(err, node.ErrNotFound) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(record.Value))
}

// saveCursors runs after ctx has ended. A handover waits for it, so the partition is still held. If
// the partition was lost instead, the guard rejects the write, and the next holder repeats the work.
func (s *service) saveCursors(ctx context.Context, part *pool.Partition, stints []stint) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 8*time.Second) // below DrainTimeout
	defer cancel()
	var save node.Txn
	for i, st := range stints {
		stints[i].Ended = time.Now().UnixNano()
		save.Then = append(save.Then, node.PutOp("cursors/"+st.Tenant, []byte(strconv.Itoa(st.To)), nil))
	}
	if len(stints) == 0 {
		return nil
	}
	if _, err := part.Shard().Guarded(part).Txn(ctx, save); err != nil {
		return err
	}
	s.done(stints)
	return nil
}
