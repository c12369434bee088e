package raftnet

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/transport"
)

// errChunkRefused says that the receiver does not want the snapshot, or cannot store it.
var errChunkRefused = errors.New("raftnet: peer refused a chunk of the snapshot")

// A snapshotConn sends the chunks of one snapshot. dragonboat uses it from one goroutine.
type snapshotConn struct {
	n      *Net
	target string
	peer   string // its node
	nc     net.Conn
	stop   func() bool
	buf    []byte

	end     func(arrived bool) // from Config.Streaming; nil before the first chunk
	arrived bool
}

var _ raftio.ISnapshotConnection = (*snapshotConn)(nil)

// SendChunk sends the chunk and returns when the receiver has accepted it. After an error this
// snapshot will not arrive, and dragonboat creates and sends another. SendChunk blocks while the
// receiver makes progress, for at most 30 s without progress, and for up to 2 minutes for the
// answer.
func (s *snapshotConn) SendChunk(chunk pb.Chunk) error {
	if s.end == nil {
		s.end = s.n.f.c.Streaming(chunk.ShardID)
	}
	frame, err := encode(s.buf, frameChunk, &chunk, chunkLimit)
	if err != nil {
		return fmt.Errorf("send chunk %d: %w", chunk.ChunkId, err)
	}
	s.buf = frame[:0] // at most chunkLimit, and the next chunk needs it
	if err := transport.WriteSteadily(s.nc, frame, chunkStall); err != nil {
		return fmt.Errorf("send chunk %d: %w", chunk.ChunkId, err)
	}
	if err := s.nc.SetReadDeadline(time.Now().Add(ackTimeout)); err != nil {
		return fmt.Errorf("send chunk %d: %w", chunk.ChunkId, err)
	}
	var ack [1]byte
	if _, err := s.nc.Read(ack[:]); err != nil {
		return fmt.Errorf("send chunk %d: %w", chunk.ChunkId, err)
	}
	if ack[0] != chunkAccepted {
		s.n.f.lines.warn(s.n.f.c.Logger, "peer takes no snapshot; its disk may be nearly full, or its replica may not run", "peer", s.peer)
		return fmt.Errorf("send chunk %d: %w", chunk.ChunkId, errChunkRefused)
	}
	s.n.f.count.sentChunks.Add(1)
	s.arrived = chunk.IsLastChunk()
	return nil
}

// Close ends the connection.
func (s *snapshotConn) Close() {
	s.stop()
	s.n.drop(s.nc)
	s.n.f.c.Tried(s.target)
	if s.end != nil {
		s.end(s.arrived)
	}
}
