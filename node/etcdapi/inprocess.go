package etcdapi

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// inProcessEndpoint is only a name. An in-process client dials its own server for every endpoint.
const inProcessEndpoint = "in-process"

// An inProcessCluster never lists members without any client URL. Sync replaces a client's endpoints
// with those URLs, and a client without endpoints waits for ever.
type inProcessCluster struct{ clientv3.Cluster }

func (c inProcessCluster) MemberList(ctx context.Context, options ...clientv3.OpOption) (*clientv3.MemberListResponse, error) {
	list, err := c.Cluster.MemberList(ctx, options...)
	listens := func(m *pb.Member) bool { return len(m.ClientURLs) > 0 }
	if err != nil || slices.ContainsFunc(list.Members, listens) {
		return list, err
	}
	for _, m := range list.Members {
		if m.ID == list.Header.MemberId {
			m.ClientURLs = []string{inProcessEndpoint}
		}
	}
	return list, nil
}
