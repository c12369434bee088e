package raftnet

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/transport/memnet"
)

func chunkOf(id, count uint64, size int) pb.Chunk {
	return pb.Chunk{
		ShardID: 3, ReplicaID: 2, From: 1, ChunkId: id, ChunkCount: count, DeploymentId: 7, BinVer: raftio.TransportBinVersion,
		Filepath: "snapshot", ChunkSize: uint64(size), Data: bytes.Repeat([]byte{byte(id)}, size),
	}
}

func (h *host) snapshotTo(node string) raftio.ISnapshotConnection {
	h.t.Helper()
	c, err := h.net.GetSnapshotConnection(context.Background(), node)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(c.Close)
	return c
}

// A successful send means that the receiver has accepted the chunk, so closing the connection right
// after the last chunk loses nothing.
func TestSnapshot_Delivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a, b := pair(t)
		c := a.snapshotTo(nodeB)
		for i := range uint64(5) {
			if err := c.SendChunk(chunkOf(i, 5, 2<<20)); err != nil {
				t.Fatal(err)
			}
			if got := len(b.chunks); got != int(i)+1 {
				t.Fatalf("got %d chunks taken after %d successes", got, i+1)
			}
		}
		c.Close()
		for i := range uint64(5) {
			if got := <-b.chunks; got.ChunkId != i || !bytes.Equal(got.Data, bytes.Repeat([]byte{byte(i)}, 2<<20)) {
				t.Errorf("got chunk %d of %d bytes, want %d", got.ChunkId, len(got.Data), i)
			}
		}
		synctest.Wait()
		if got := len(b.chunks); got > 0 {
			t.Errorf("got %d more chunks after the last one", got)
		}
		if s := a.f.Stats(); s.SentChunks != 5 || b.f.Stats().TakenChunks != 5 {
			t.Errorf("got %+v and %+v, want 5 chunks", s, b.f.Stats())
		}
	})
}

// The sender gets an error if the receiver rejects a chunk, or panics because its disk is full. The
// next snapshot gets through.
//
// See https://github.com/k3s-io/k3s/pull/2399.
func TestSnapshot_Refused(t *testing.T) {
	for _, how := range []string{"refuse", "panic"} {
		synctest.Test(t, func(t *testing.T) {
			_, _, a, b := pair(t)
			b.onChunk = func(pb.Chunk) bool {
				if how == "panic" {
					panic("no space left on device")
				}
				return false
			}
			c := a.snapshotTo(nodeB)
			if err := c.SendChunk(chunkOf(0, 2, 10)); !errors.Is(err, errChunkRefused) {
				t.Errorf("%s: got %v, want errChunkRefused", how, err)
			}
			if err := c.SendChunk(chunkOf(1, 2, 10)); err == nil {
				t.Errorf("%s: the connection goes on", how)
			}
			c.Close()
			synctest.Wait()
			b.onChunk = nil
			again := a.snapshotTo(nodeB)
			if err := again.SendChunk(chunkOf(0, 1, 10)); err != nil {
				t.Error(err)
			}
		})
	}
}

// A snapshot that the receiving replica has already overtaken is acknowledged but not passed to
// dragonboat.
func TestSnapshot_Overtaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a, b := pair(t)
		committed := uint64(0)
		b.f.c.Has = func(shard, replica, index uint64) bool { return shard == 3 && replica == 2 && index <= committed }
		c := a.snapshotTo(nodeB)
		for i := range uint64(4) {
			chunk := chunkOf(i, 4, 10)
			chunk.Index = 100
			if err := c.SendChunk(chunk); err != nil {
				t.Fatal(err)
			}
			committed += 60
		}
		if got := len(b.chunks); got != 2 {
			t.Errorf("got %d chunks, want the 2 from before the replica had committed more", got)
		}
	})
}

// Sending fails in bounded time if the receiver is unreachable, is unknown or disappears.
func TestSnapshot_Unreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, addrs, a, b := pair(t)
		if _, err := a.net.GetSnapshotConnection(t.Context(), nodeC); !errors.Is(err, errUnknownAddr) {
			t.Errorf("unknown: got %v", err)
		}
		c := a.snapshotTo(nodeB)
		n.Drop("a:1", "b:1")
		begun := time.Now()
		if err := c.SendChunk(chunkOf(0, 1, 2<<20)); err == nil {
			t.Error("cut: got nil, want an error")
		}
		if took := time.Since(begun); took > chunkStall+ackTimeout {
			t.Errorf("cut: took %v", took)
		}
		begun = time.Now()
		if _, err := a.net.GetSnapshotConnection(t.Context(), nodeB); err == nil || time.Since(begun) > 2*time.Second {
			t.Errorf("cut: got %v after %v, want an error within the dial's time", err, time.Since(begun))
		}
		n.HealAll()
		again := a.snapshotTo(nodeB)
		b.close()
		if err := again.SendChunk(chunkOf(0, 1, 10)); err == nil {
			t.Error("gone: got nil, want an error")
		}
		addrs.set(nodeB, "nobody:1")
		if _, err := a.net.GetSnapshotConnection(t.Context(), nodeB); err == nil {
			t.Error("refused: got nil, want an error")
		}
	})
}

// Cancelling the caller's context aborts a chunk that is being sent.
func TestSnapshot_Context(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a, b := pair(t)
		release := make(chan struct{})
		b.onChunk = func(pb.Chunk) bool { <-release; return true }
		ctx, cancel := context.WithCancel(t.Context())
		c, err := a.net.GetSnapshotConnection(ctx, nodeB)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		time.AfterFunc(time.Second, cancel)
		begun := time.Now()
		if err := c.SendChunk(chunkOf(0, 1, 10)); err == nil || time.Since(begun) != time.Second {
			t.Errorf("got %v after %v, want an error after 1s", err, time.Since(begun))
		}
		close(release)
	})
}

// A transfer survives a pause of minutes between chunks while the snapshot is produced.
func TestSnapshot_Pause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a, _ := pair(t)
		c := a.snapshotTo(nodeB)
		for i := range uint64(2) {
			if err := c.SendChunk(chunkOf(i, 2, 10)); err != nil {
				t.Error(err)
			}
			time.Sleep(10 * time.Minute)
		}
	})
}

// Close during a transfer waits for the handler and leaves nothing behind. The sender gets an
// error.
func TestSnapshot_CloseDuring(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, addrs := memnet.New(memnet.Options{}), new(book)
		a := newHost(t, listen(t, n, "a:1"), addrs, nodeA, clusterX)
		b := newHost(t, listen(t, n, "b:1"), addrs, nodeB, clusterX)
		running, release := make(chan struct{}), make(chan struct{})
		b.onChunk = func(pb.Chunk) bool { close(running); <-release; return true }
		c := a.snapshotTo(nodeB)
		sent := make(chan error, 1)
		// stops when the send returns; the test waits for it
		go func() { sent <- c.SendChunk(chunkOf(0, 1, 10)) }()
		<-running
		closed := make(chan struct{})
		go func() { // stops when Close returns; the test waits for it
			defer close(closed)
			b.close()
		}()
		synctest.Wait()
		select {
		case <-closed:
			t.Error("Close returned while a handler ran")
		default:
		}
		close(release)
		<-closed
		if err := <-sent; err == nil {
			t.Error("got nil from the interrupted send, want an error")
		}
	})
}
