package owner

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

const (
	// The bounds of a TTL in seconds are those of etcd with its default timeouts.
	minTTL, maxTTL = 2, 9_000_000_000
	// failoverGrace gives clients time to reconnect before their TTLs count again.
	failoverGrace  = time.Second
	expiryInterval = 250 * time.Millisecond
	// maxExpiring is the number of leases that expire at once, and so share a write to the log.
	maxExpiring = 256
)

func anyLease(lease) bool { return true }

func (c *coordinator) loadLease(r node.Record) error {
	id, err := strconv.ParseInt(r.Key[len(c.keyspace.Leases):], 10, 64)
	if err != nil {
		return err
	}
	ttl, err := strconv.ParseInt(string(r.Value), 10, 64)
	if err != nil {
		return err
	}
	c.leases.add(id, ttl, time.Now().Add(failoverGrace))
	return nil
}

// indexLeases finds the keys that earlier coordinators have attached to leases.
func (c *coordinator) indexLeases() error {
	defer c.leases.endScan()
	if len(c.leases.ids(anyLease)) == 0 {
		return nil
	}
	return c.eachRecord(c.keyspace.Keys, func(r node.Record) error {
		c.leases.attachScanned(r.Key, store.LeaseOf(r.Value))
		return nil
	})
}

func (c *coordinator) grant(ctx context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	if r.TTL > maxTTL {
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	}
	id := cmp.Or(r.ID, rand.Int64()|1)
	ttl := max(r.TTL, minTTL)
	key := c.keyspace.LeaseKey(id)
	release, err := c.leaseLatches.acquire(ctx, access{span: store.Point(key)})
	if err != nil {
		return nil, err
	}
	defer release()
	if _, found := c.leases.get(id); found {
		return nil, cmp.Or(c.check(), rpctypes.ErrGRPCLeaseExist)
	}
	revision, err := c.commit(store.PutNumber(key, ttl))
	if err != nil {
		return nil, err
	}
	c.leases.add(id, ttl, time.Now())
	return &pb.LeaseGrantResponse{Header: store.Header(revision), ID: id, TTL: ttl}, nil
}

// renew writes nothing. The header confirms that the next coordinator starts after the renewal, and
// that coordinator waits for a full TTL.
func (c *coordinator) renew(ctx context.Context, r *pb.LeaseKeepAliveRequest) (*pb.LeaseKeepAliveResponse, error) {
	// The latch keeps a renewal from succeeding after a revocation has deleted keys.
	release, err := c.leaseLatches.acquire(ctx, access{span: store.Point(c.keyspace.LeaseKey(r.ID)), mode: reading})
	if err != nil {
		return nil, err
	}
	defer release()
	ttl := c.leases.renew(r.ID)
	header, err := c.header(ctx, nil)
	return &pb.LeaseKeepAliveResponse{Header: header, ID: r.ID, TTL: ttl}, err
}

func (c *coordinator) timeToLive(ctx context.Context, r *pb.LeaseTimeToLiveRequest) (_ *pb.LeaseTimeToLiveResponse, err error) {
	response := &pb.LeaseTimeToLiveResponse{ID: r.ID, TTL: -1}
	if r.Keys {
		if err := await(ctx, c.indexed); err != nil {
			return nil, err
		}
		for _, key := range c.leases.keys(r.ID) {
			response.Keys = append(response.Keys, []byte(key[len(c.keyspace.Keys):]))
		}
	}
	if l, found := c.leases.get(r.ID); found {
		response.GrantedTTL = l.ttl
		response.TTL = max(0, int64(time.Until(l.deadline)/time.Second))
	}
	response.Header, err = c.header(ctx, nil)
	return response, cmp.Or(err, checkSize(response))
}

func (c *coordinator) listLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (_ *pb.LeaseLeasesResponse, err error) {
	response := &pb.LeaseLeasesResponse{}
	for _, id := range c.leases.ids(anyLease) {
		response.Leases = append(response.Leases, &pb.LeaseStatus{ID: id})
	}
	response.Header, err = c.header(ctx, nil)
	return response, cmp.Or(err, checkSize(response))
}

func (c *coordinator) revoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	if err := await(ctx, c.indexed); err != nil {
		return nil, err
	}
	revision, err := c.endLease(ctx, r.ID, anyLease)
	return &pb.LeaseRevokeResponse{Header: store.Header(revision)}, err
}

// expireLeases returns when the coordinator stops.
func (c *coordinator) expireLeases() {
	for sleep(c.ctx, expiryInterval) {
		now := time.Now()
		expired := func(l lease) bool { return l.expired(now) }
		var round errgroup.Group
		round.SetLimit(maxExpiring)
		for _, id := range c.leases.ids(expired) {
			round.Go(func() error { // Stops with the coordinator at the latest.
				_, err := c.endLease(c.ctx, id, expired)
				return err
			})
		}
		_ = round.Wait() // The next round finds the leases that remain.
	}
}

// endLease deletes a lease and its keys, if the lease still matches once it is latched.
func (c *coordinator) endLease(ctx context.Context, id int64, match func(lease) bool) (revision int64, err error) {
	record := c.keyspace.LeaseKey(id)
	releaseLease, err := c.leaseLatches.acquire(ctx, access{span: store.Point(record)})
	if err != nil {
		return 0, err
	}
	defer releaseLease()
	if l, found := c.leases.get(id); !found || !match(l) {
		return 0, cmp.Or(c.check(), rpctypes.ErrGRPCLeaseNotFound)
	}
	// No key can join the lease now, but keys can leave it until they are latched too.
	releaseKeys, err := c.keyLatches.acquire(ctx, cover(c.leases.keys(id))...)
	if err != nil {
		return 0, err
	}
	defer releaseKeys()
	var ops []node.Op
	for _, key := range append(c.leases.keys(id), record) {
		ops = append(ops, node.DeleteOp(key))
	}
	if len(ops) > store.MaxChanges {
		ops = slices.Insert(ops, 0, store.PutNumber(record, revoking))
	}
	revision, err = c.commitInSteps(ops)
	if err == nil {
		c.leases.remove(id)
	}
	return revision, err
}

// cover returns a few exclusive accesses that include all of the sorted keys.
func cover(keys []string) (accesses []access) {
	const maxAccesses = 16
	for run := range slices.Chunk(keys, 1+len(keys)/maxAccesses) {
		accesses = append(accesses, access{span: store.Span{From: run[0], To: run[len(run)-1] + "\x00"}})
	}
	return accesses
}
