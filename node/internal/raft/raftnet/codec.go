package raftnet

import (
	"errors"
	"fmt"
	"slices"

	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/transport"
)

// What follows the hello on a connection: frames whose first byte is one of these.
const (
	frameBatch byte = iota + 1
	framePing
	frameChunk
	frameRollCall
	frameRollCallAnswer
)

// What a receiver answers, in single bytes.
const (
	pong          byte = 1 // to a ping
	chunkAccepted byte = 2
	chunkRefused  byte = 3 // the connection ends
)

const (
	// batchLimit bounds a frame of messages: dragonboat gathers up to 64 MiB, and the last message
	// may go beyond.
	batchLimit = 96 << 20
	// chunkLimit bounds a frame with a chunk: dragonboat cuts snapshots into 2 MiB, and adds
	// membership and file names.
	chunkLimit = 16 << 20
	// maxReusedBuffer is the largest buffer that a connection keeps for its next frame.
	maxReusedBuffer = 1 << 20
)

var errMalformed = errors.New("raftnet: malformed message")

// message is a message of dragonboat's that can be encoded.
type message interface {
	Size() int
	MarshalTo(b []byte) (int, error)
}

// encode makes one frame of m in buf, or in a new buffer if it does not fit.
func encode(buf []byte, kind byte, m message, limit int) ([]byte, error) {
	b := append(transport.BeginFrame(buf[:0]), kind)
	start, size := len(b), m.Size()
	if size > limit-1 {
		return buf, fmt.Errorf("%w: %d bytes, at most %d", transport.ErrFrameTooLarge, size, limit-1)
	}
	b = slices.Grow(b, size)[:start+size]
	n, err := m.MarshalTo(b[start:])
	if err != nil {
		return buf, err
	}
	b = b[:start+n]
	return b, transport.EndFrame(b, 0, limit)
}

// reusable returns b for reuse by the next frame, or nil if b is too large to be worth retaining.
func reusable(b []byte) []byte {
	if cap(b) > maxReusedBuffer {
		return nil
	}
	return b[:0]
}

// decodeBatch decodes a batch from node. It rejects messages that would make dragonboat panic, and
// batches that claim another sender. The result shares no memory with b.
func decodeBatch(b []byte, node string) (batch pb.MessageBatch, err error) {
	if err := unmarshal(&batch, b); err != nil {
		return batch, err
	}
	if batch.SourceAddress != node {
		return batch, fmt.Errorf("%w: from %q over a connection of %s", errMalformed, batch.SourceAddress, node)
	}
	for _, m := range batch.Requests {
		if m.To == 0 || m.From == 0 || !isWireType(m.Type) {
			return batch, fmt.Errorf("%w: type %d from replica %d to %d", errMalformed, m.Type, m.From, m.To)
		}
	}
	return batch, nil
}

// isWireType reports whether nodes send messages of that type to each other. It excludes undefined
// types, and dragonboat's local types, which make dragonboat panic if they arrive. Snapshots travel
// in chunks.
func isWireType(t pb.MessageType) bool {
	switch t {
	case pb.NoOP, pb.Ping, pb.Pong, pb.Propose, pb.Replicate, pb.ReplicateResp, pb.RequestVote, pb.RequestVoteResp,
		pb.Heartbeat, pb.HeartbeatResp, pb.ReadIndex, pb.ReadIndexResp, pb.Quiesce, pb.SnapshotReceived,
		pb.LeaderTransfer, pb.TimeoutNow, pb.RateLimit, pb.RequestPreVote, pb.RequestPreVoteResp:
		return true
	}
	return false
}

// decodeChunk decodes one chunk of a snapshot. The result shares nothing with b.
func decodeChunk(b []byte) (chunk pb.Chunk, err error) {
	if err := unmarshal(&chunk, b); err != nil {
		return chunk, err
	}
	if chunk.ReplicaID == 0 || chunk.From == 0 || chunk.IsPoisonChunk() {
		return chunk, fmt.Errorf("%w: chunk %d from replica %d to %d", errMalformed, chunk.ChunkId, chunk.From, chunk.ReplicaID)
	}
	return chunk, nil
}

// unmarshal calls into.Unmarshal and recovers from panics, so that a peer's bytes cannot end the
// process through generated code.
func unmarshal(into interface{ Unmarshal([]byte) error }, b []byte) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errMalformed, p)
		}
	}()
	if err := into.Unmarshal(b); err != nil {
		return fmt.Errorf("%w: %w", errMalformed, err)
	}
	return nil
}
