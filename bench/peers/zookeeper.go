package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/proc"
)

// zookeeperJar is where Debian's package installs the jar. Its manifest lists its dependencies.
const zookeeperJar = "/usr/share/java/zookeeper.jar"

func zookeeper() harness.System {
	return harness.System{
		Name:    "zookeeper",
		Note:    "Debian's package, a server beside each process",
		Modules: []string{"github.com/go-zookeeper/zk"},
		Settings: []string{
			"zoo.cfg: as Debian has it (initLimit 10, syncLimit 5, sync before an answer); tickTime 2/5 of the TTL, which is its 2000 ms for the 5 s that cases have",
			"java without options; one group for all shards; one connection in each process, to the server there; a record is a node",
			"a linearizable get is a sync and a get; locks and elections are the client's zk.Lock; a watch hears of a change and then gets the node, so it may leave some out",
		},
		Missing: func() error {
			if _, err := exec.LookPath("java"); err != nil {
				return errors.New("there is no java")
			}
			if _, err := os.Stat(zookeeperJar); err != nil {
				return errors.New("the package zookeeper is not installed")
			}
			return nil
		},
		Elects:   true,
		Compiles: true,
		Open:     openZookeeper,
	}
}

type zookeeperServer struct {
	harness.Unsupported
	server *proc.Process
	conn   *zk.Conn
	addr   string
}

func openZookeeper(_ context.Context, m harness.Member) (harness.Server, error) {
	data := filepath.Join(m.Dir, "data")
	if err := os.MkdirAll(data, 0o700); err != nil {
		return nil, err
	}
	conf := fmt.Sprintf("tickTime=%d\ninitLimit=10\nsyncLimit=5\ndataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%d\nadmin.enableServer=false\n",
		m.TTL.Milliseconds()*2/5, data, m.Ports[m.Index][0])
	if m.Nodes > 1 {
		for i := range m.Nodes {
			conf += fmt.Sprintf("server.%d=%s:%d\n", i+1, m.Addr(i, 1), m.Ports[i][2])
		}
	}
	file := filepath.Join(m.Dir, "zoo.cfg")
	err := errors.Join(os.WriteFile(file, []byte(conf), 0o600), os.WriteFile(filepath.Join(data, "myid"), []byte(strconv.Itoa(m.Index+1)), 0o600))
	if err != nil {
		return nil, err
	}
	server, err := startServer(m.Dir, "java", "-cp", zookeeperJar, "org.apache.zookeeper.server.quorum.QuorumPeerMain", file)
	if err != nil {
		return nil, err
	}
	s := &zookeeperServer{server: server, addr: m.Addr(m.Index, 0)}
	s.conn, _, err = zk.Connect([]string{s.addr}, m.TTL, zk.WithLogInfo(false))
	if err != nil {
		stopServer(server)
		return nil, err
	}
	return s, nil
}

func (s *zookeeperServer) Ready(ctx context.Context) error {
	for s.conn.State() != zk.StateHasSession {
		select {
		case <-s.server.Done():
			return errors.New("the server has ended")
		default:
		}
		if err := harness.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// Leads queries the server with a four-letter command. The client library cannot parse this
// version's answer.
func (s *zookeeperServer) Leads(int) bool {
	c, err := net.DialTimeout("tcp", s.addr, time.Second)
	if err != nil {
		return false
	}
	defer c.Close()
	if err := errors.Join(c.SetDeadline(time.Now().Add(time.Second)), writeString(c, "srvr")); err != nil {
		return false
	}
	answer, _ := io.ReadAll(c) // a truncated answer has no Mode
	return strings.Contains(string(answer), "Mode: leader") || strings.Contains(string(answer), "Mode: standalone")
}

func writeString(w io.Writer, s string) error {
	_, err := io.WriteString(w, s)
	return err
}

// path returns a znode's path. Each shard has a directory, with one znode per name.
func path(shard int, name string) string {
	return fmt.Sprintf("/%d/%s", shard, strings.ReplaceAll(strings.TrimSuffix(name, "/"), "/", "-"))
}

func (s *zookeeperServer) Put(_ context.Context, shard int, key string, value []byte) error {
	p := path(shard, key)
	_, err := s.conn.Set(p, value, -1)
	if !errors.Is(err, zk.ErrNoNode) {
		return err
	}
	for _, node := range []string{p[:strings.LastIndex(p, "/")], p} {
		if _, err := s.conn.Create(node, value, 0, zk.WorldACL(zk.PermAll)); err != nil && !errors.Is(err, zk.ErrNodeExists) {
			return err
		}
	}
	return nil
}

func (s *zookeeperServer) Get(_ context.Context, shard int, key string) error {
	p := path(shard, key)
	if _, err := s.conn.Sync(p); err != nil {
		return err
	}
	_, _, err := s.conn.Get(p)
	return err
}

func (s *zookeeperServer) Lock(_ context.Context, shard int, name string) (harness.Release, error) {
	l := zk.NewLock(s.conn, path(shard, "lock-"+name), zk.WorldACL(zk.PermAll))
	if err := l.Lock(); err != nil {
		return nil, err
	}
	return func(context.Context) error { return l.Unlock() }, nil
}

func (s *zookeeperServer) Campaign(ctx context.Context, shard int, name string) (harness.Release, error) {
	return s.Lock(ctx, shard, "election-"+name)
}

func (s *zookeeperServer) Lead(ctx context.Context, shard int, name string) error {
	_, err := s.Campaign(ctx, shard, name)
	return err
}

// Watch waits for changes to the znode that client 0 writes, because a watch covers only one znode.
func (s *zookeeperServer) Watch(ctx context.Context, shard int, prefix string, heard func([]byte)) error {
	p, last := path(shard, prefix+"0"), int32(-1)
	for {
		exists, _, changed, err := s.conn.ExistsW(p)
		if err != nil {
			return err
		}
		if exists {
			value, stat, next, err := s.conn.GetW(p)
			if err != nil {
				return err
			}
			changed = next
			if stat.Version > last {
				last = stat.Version
				heard(value)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *zookeeperServer) Children() []int { return []int{s.server.Pid()} }

// Shutdown ends the session, which immediately releases what it holds, and then stops the server.
func (s *zookeeperServer) Shutdown(context.Context) error { return s.Close() }

func (s *zookeeperServer) Close() error {
	s.conn.Close()
	stopServer(s.server)
	return nil
}
