package main

import (
	"context"
	"errors"
	"os/exec"
	"strconv"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	goredis9 "github.com/redis/go-redis/v9"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/proc"
)

func redis() harness.System {
	return harness.System{
		Name:    "redis",
		Note:    "NO CONSENSUS, NO DURABILITY: one server in memory, for scale",
		Modules: []string{"github.com/redis/go-redis/v9", "github.com/go-redsync/redsync/v4"},
		Settings: []string{
			"redis-server at its defaults, so no append-only file; one server, beside the first process, for all three; go-redis with its default pool",
			"locks: redsync with its defaults, on this one server; who waits asks again after 50 to 250 ms",
		},
		Missing: func() error {
			if _, err := exec.LookPath("redis-server"); err != nil {
				return errors.New("the package redis-server is not installed")
			}
			return nil
		},
		Open: openRedis,
	}
}

type redisServer struct {
	harness.Unsupported
	server *proc.Process // at the first member, else nil
	client *goredis9.Client
	locks  *redsync.Redsync
}

func openRedis(_ context.Context, m harness.Member) (harness.Server, error) {
	s := &redisServer{}
	if m.Index == 0 {
		var err error
		s.server, err = startServer(m.Dir, "redis-server", "--port", strconv.Itoa(m.Ports[0][0]), "--bind", "127.0.0.1")
		if err != nil {
			return nil, err
		}
	}
	s.client = goredis9.NewClient(&goredis9.Options{Addr: m.Addr(0, 0)})
	s.locks = redsync.New(goredis.NewPool(s.client))
	return s, nil
}

func (s *redisServer) Ready(ctx context.Context) error {
	for s.client.Ping(ctx).Err() != nil {
		if err := harness.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

func (s *redisServer) Leads(int) bool { return s.server != nil }

func (s *redisServer) Put(ctx context.Context, shard int, key string, value []byte) error {
	return s.client.Set(ctx, etcdKey(shard, key), value, 0).Err()
}

func (s *redisServer) Get(ctx context.Context, shard int, key string) error {
	return s.client.Get(ctx, etcdKey(shard, key)).Err()
}

func (s *redisServer) Lock(ctx context.Context, shard int, name string) (harness.Release, error) {
	m := s.locks.NewMutex("lock/" + etcdKey(shard, name))
	for {
		err := m.LockContext(ctx)
		var taken *redsync.ErrTaken
		if errors.As(err, &taken) || errors.Is(err, redsync.ErrFailed) {
			continue // redsync gives up after 32 tries, so try again
		}
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) error {
			_, err := m.UnlockContext(ctx)
			return err
		}, nil
	}
}

func (s *redisServer) Children() []int {
	if s.server == nil {
		return nil
	}
	return []int{s.server.Pid()}
}

func (s *redisServer) Shutdown(context.Context) error { return s.Close() }

func (s *redisServer) Close() error {
	err := s.client.Close()
	if s.server != nil {
		stopServer(s.server)
	}
	return err
}
