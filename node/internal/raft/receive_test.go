package raft

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
	sm "github.com/lni/dragonboat/v4/statemachine"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/raft/raftnet"
	"github.com/oarlock/oarlock/transport/memnet"
)

// hostOpener returns a function that starts the next process of one node. Errors are logged to w.
func hostOpener(t *testing.T, disk raftvfs.FS, w io.Writer) func() (h *Host, end func()) {
	log, closeLog := openLog(t, vfs.NewMem(), "/db")
	t.Cleanup(closeLog)
	c := Config{
		Dir: "/raft", FS: disk, Node: uuid.NewString(), Cluster: uuid.NewString(), Format: 1, ElectionTimeout: time.Second, Log: log,
		Resolve: func(string) (string, bool) { return "127.0.0.1:7400", true },
		Machine: func(uint64, uint64) sm.IOnDiskStateMachine { return counter{} },
		Leader:  func(uint64) {},
		Logger:  hclog.New(&hclog.LoggerOptions{Level: hclog.Error, Output: w}),
	}
	return func() (*Host, func()) {
		port, err := memnet.New(memnet.Options{}).Listen("127.0.0.1:7400")
		if err != nil {
			t.Fatal(err)
		}
		c.Transport = port
		h, err := Open(c)
		if err != nil {
			t.Fatal(err)
		}
		return h, func() {
			if err := errors.Join(h.Close(), port.Close()); err != nil {
				t.Error(err)
			}
			h.Wait()
		}
	}
}

// sendFirstChunk sends the beginning of a snapshot to a replica on the host, as another node would.
func sendFirstChunk(ctx context.Context, h *Host, to Replica) error {
	factory := raftnet.NewFactory(raftnet.Config{Transport: h.c.Transport, Self: uuid.NewString(), Cluster: h.c.Cluster, Format: 1, Resolve: h.c.Resolve})
	net := factory.Create(config.NodeHostConfig{DeploymentID: deployment(h.c.Cluster)}, nil, nil)
	defer net.Close()
	conn, err := net.GetSnapshotConnection(ctx, h.c.Node)
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.SendChunk(pb.Chunk{
		DeploymentId: deployment(h.c.Cluster), BinVer: raftio.TransportBinVersion, ShardID: to.Shard, ReplicaID: to.ID, From: 16,
		Index: 843, Term: 1, ChunkCount: 2, FileChunkCount: 2, HasFileInfo: true, Filepath: "state", Data: []byte("x"),
	})
}

// A snapshot for a replica without a directory is refused without a panic, and accepted once the replica runs.
func TestHost_Receive_ReplicaDoesNotRun(t *testing.T) {
	var logged bytes.Buffer
	open := hostOpener(t, raftvfs.NewMem(), &logged)
	erased, future := Replica{2, FirstJoined}, Replica{2, FirstJoined + 1}
	h, end := open()
	if err := errors.Join(h.Start(erased.Shard, erased.ID, nil, false), h.Stop(erased.Shard), h.Erase(t.Context(), erased.Shard, erased.ID)); err != nil {
		t.Fatal(err)
	}
	end()
	h, end = open()
	for _, to := range []Replica{erased, future} {
		if err := sendFirstChunk(t.Context(), h, to); err == nil || !strings.Contains(err.Error(), "refused a chunk") {
			t.Errorf("replica %v: got %v, want a refusal", to, err)
		}
	}
	if err := errors.Join(h.Start(future.Shard, future.ID, nil, false), sendFirstChunk(t.Context(), h, future)); err != nil {
		t.Errorf("a running replica: %v", err)
	}
	end()
	if logged.Len() > 0 {
		t.Errorf("got %s, want no logged error", &logged)
	}
}

// pausingFS blocks the creation of a received snapshot's directory.
type pausingFS struct {
	raftvfs.FS
	paused, resume chan struct{}
}

func (f pausingFS) MkdirAll(name string, perm os.FileMode) error {
	if strings.HasSuffix(name, ".receiving") {
		f.paused <- struct{}{}
		<-f.resume
	}
	return f.FS.MkdirAll(name, perm)
}

// A replica's directory stays while a chunk is being stored in it.
func TestHost_Erase_WaitsForChunk(t *testing.T) {
	disk := pausingFS{raftvfs.NewMem(), make(chan struct{}, 2), make(chan struct{})}
	h, end := hostOpener(t, disk, io.Discard)()
	defer end()
	if err := h.Start(1, FirstJoined, nil, false); err != nil {
		t.Fatal(err)
	}
	sent := make(chan error)
	go func() { sent <- sendFirstChunk(t.Context(), h, Replica{1, FirstJoined}) }() // stops after resume
	select {
	case <-disk.paused:
	case err := <-sent:
		t.Fatalf("got %v, want the chunk to be stored", err)
	}
	m := h.running(Replica{1, FirstJoined})
	if err := h.Stop(1); err != nil {
		t.Fatal(err)
	}
	<-m.closed.Done()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := h.Erase(ctx, 1, FirstJoined); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("erase during a chunk: got %v, want %v", err, context.DeadlineExceeded)
	}
	close(disk.resume)
	if err := errors.Join(<-sent, h.Erase(t.Context(), 1, FirstJoined)); err != nil {
		t.Error(err)
	}
}
