package owner

import (
	"context"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/node"
)

const (
	askAfter   = 100 * time.Millisecond // how long a renewal relies on its call alone
	askTimeout = time.Second
)

// A renewer gets renewals to the owner even during a handover. A handover admits no calls while it
// waits for the shard's callbacks, which may take longer than a TTL. A renewal whose call waits is
// therefore also sent with node.Node.Ask. The call remains the usual way, because it finds a path
// around broken links.
type renewer struct {
	service *Service
	topic   string
	call    Method[*pb.LeaseKeepAliveRequest, *pb.LeaseKeepAliveResponse]
	// callsWait is set if Ask has answered the latest renewal. A stream renews its leases one after
	// another, so they cannot each wait for askAfter.
	callsWait atomic.Bool
}

// defineRenew is like define, but the method also works during a handover.
func defineRenew(s *Service) Method[*pb.LeaseKeepAliveRequest, *pb.LeaseKeepAliveResponse] {
	r := &renewer{service: s, topic: s.keyspace.Root + "renew", call: define(s, "renew", idempotent, (*coordinator).renew)}
	s.handlers = append(s.handlers, func() (func(), error) { return s.node.Answer(r.topic, r.answer) })
	return r.renew
}

func (r *renewer) renew(ctx context.Context, request *pb.LeaseKeepAliveRequest) (*pb.LeaseKeepAliveResponse, error) {
	delay := askAfter
	if r.callsWait.Load() {
		delay = 0
	}
	ctx, cancel := context.WithCancel(ctx)
	answers := make(chan *pb.LeaseKeepAliveResponse, 1)
	asking := time.AfterFunc(delay, func() { // Stops when ctx ends.
		answers <- r.askUntilAnswered(ctx, request)
		cancel()
	})
	response, err := r.call(ctx, request)
	cancel()
	var answer *pb.LeaseKeepAliveResponse
	if !asking.Stop() {
		answer = <-answers
	}
	useAnswer := err != nil && answer != nil
	r.callsWait.Store(useAnswer)
	if useAnswer {
		return answer, nil
	}
	return response, err
}

// askUntilAnswered returns nil if ctx ends first.
func (r *renewer) askUntilAnswered(ctx context.Context, request *pb.LeaseKeepAliveRequest) *pb.LeaseKeepAliveResponse {
	for ctx.Err() == nil {
		if response, err := r.ask(ctx, request); err == nil {
			return response
		}
		sleep(ctx, askAfter)
	}
	return nil
}

func (r *renewer) ask(ctx context.Context, request *pb.LeaseKeepAliveRequest) (*pb.LeaseKeepAliveResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	question, err := proto.Marshal(request)
	if err != nil {
		return nil, err
	}
	owner, _, err := r.service.node.Owner(ctx, r.service.keyspace.Shard.ID())
	if err != nil {
		return nil, err
	}
	answer, err := r.service.node.Ask(ctx, owner.ID, r.topic, question)
	if err != nil {
		return nil, err
	}
	return unmarshal[*pb.LeaseKeepAliveResponse](answer)
}

// answer does not delay the handover. That is safe, because the coordinator checks its ownership
// after the renewal, and the next coordinator waits for a full TTL.
func (r *renewer) answer(ctx context.Context, _ string, question []byte) ([]byte, error) {
	request, err := unmarshal[*pb.LeaseKeepAliveRequest](question)
	if err != nil {
		return nil, err
	}
	ownership, owned := r.service.keyspace.Shard.Owned()
	if !owned {
		return nil, node.ErrNotHeld
	}
	c, err := r.service.coordinator(ctx, ownership)
	if err != nil {
		return nil, err
	}
	response, err := c.renew(ctx, request)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(response)
}
