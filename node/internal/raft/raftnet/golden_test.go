package raftnet

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/transport"
)

// The golden bytes in this file were written by release 0.1.0. Never change them. They also pin
// dragonboat's encoding, which an update of that dependency could change.

func TestGolden_Hello(t *testing.T) {
	h := hello{format: 1, boot: Boot{300, 1<<63 + 1}, cluster: clusterX, node: nodeA, target: nodeB}
	got, err := decodeHello(wantGolden(t, h.append(nil), ""+
		"0101ac0201000000000000802431313131313131312d313131312d343131312d383131312d313131"+
		"3131313131313131312461616161616161612d616161612d346161612d386161612d616161616161"+
		"6161616161612462626262626262622d626262622d346262622d386262622d626262626262626262"+
		"626262"))
	if err != nil || got != h {
		t.Errorf("read %+v, %v, want %+v", got, err, h)
	}

	for _, c := range []struct {
		cluster, self string
		admitted      bool
		golden        string
	}{
		{clusterX, nodeB, true, "01030400000000000000"},
		{clusterY, nodeB, true, "0232323232323232322d323232322d343232322d383232322d323232323232323232323232"},
		{clusterX, nodeC, true, "03"},
		{clusterX, nodeB, false, "05"},
	} {
		receiver := Config{Cluster: c.cluster, Self: c.self, Boot: Boot{3, 4}, Admit: func(string, Boot) bool { return c.admitted }}
		answer, _ := receiver.checkHello(h)
		wantGolden(t, answer, c.golden)
	}
}

func TestGolden_SingleBytes(t *testing.T) {
	wantGolden(t, []byte{wrongVersion, framePing, pong, chunkAccepted, chunkRefused}, "0402010203")
}

func TestGolden_Messages(t *testing.T) {
	batch := pb.MessageBatch{DeploymentId: 77, SourceAddress: nodeA, BinVer: raftio.TransportBinVersion, Requests: []pb.Message{
		{
			Type: pb.Replicate, To: 2, From: 1, ShardID: 3, Term: 4, LogTerm: 5, LogIndex: 600, Commit: 599,
			Entries: []pb.Entry{{Term: 4, Index: 601, Type: pb.EncodedEntry, Key: 8, ClientID: 9, Cmd: []byte("entry")}},
		},
		{Type: pb.HeartbeatResp, To: 1, From: 2, ShardID: 3, Term: 4, Reject: true, Hint: 10, HintHigh: 11},
	}}
	frame, err := encode(nil, frameBatch, &batch, batchLimit)
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeBatch(wantGolden(t, frame, ""+
		"a7000000f4e969ad010a47080c1002180120032804300538d80440d704480050005a13000401d904"+
		"0202030804090705656e7472797f6218120018002000280032020800480050005800600068007000"+
		"68000a30081210011802200328043000380040004801500a62181200180020002800320208004800"+
		"50005800600068007000680b104d1a2461616161616161612d616161612d346161612d386161612d"+
		"61616161616161616161616120d201")[transport.FrameHeader+1:], nodeA)
	if err != nil || !reflect.DeepEqual(got, batch) {
		t.Errorf("read %+v, %v, want %+v", got, err, batch)
	}

	var types []byte
	for _, m := range []pb.MessageType{
		pb.NoOP, pb.Ping, pb.Pong, pb.Propose, pb.Replicate, pb.ReplicateResp, pb.RequestVote, pb.RequestVoteResp,
		pb.Heartbeat, pb.HeartbeatResp, pb.ReadIndex, pb.ReadIndexResp, pb.Quiesce, pb.SnapshotReceived,
		pb.LeaderTransfer, pb.TimeoutNow, pb.RateLimit, pb.RequestPreVote, pb.RequestPreVoteResp,
	} {
		if isWireType(m) {
			types = append(types, byte(m))
		}
	}
	wantGolden(t, types, "040506070c0d0e0f1112131415161718191a1b")
}

func TestGolden_SnapshotChunk(t *testing.T) {
	chunk := pb.Chunk{
		ShardID: 3, ReplicaID: 2, From: 1, ChunkId: 4, ChunkSize: 5, ChunkCount: 6, Data: []byte("chunk"), Index: 600, Term: 7,
		Membership: pb.Membership{ConfigChangeId: 8, Addresses: map[uint64]string{1: nodeA}},
		Filepath:   "snapshot", FileSize: 9, DeploymentId: 77, BinVer: raftio.TransportBinVersion, OnDiskIndex: 599,
	}
	frame, err := encode(nil, frameChunk, &chunk, chunkLimit)
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeChunk(wantGolden(t, frame, ""+
		"71000000b5e0c3e4030803100218012004280530063a056368756e6b40d8044807522c0808122808"+
		"01122461616161616161612d616161612d346161612d386161612d61616161616161616161616162"+
		"08736e617073686f746809704d78008001008801009201061200180020009801d201a001d704a801"+
		"00")[transport.FrameHeader+1:])
	if err != nil || !reflect.DeepEqual(got, chunk) {
		t.Errorf("read %+v, %v, want %+v", got, err, chunk)
	}
}

// wantGolden compares what was written with the golden bytes, and returns the golden bytes.
func wantGolden(t *testing.T, written []byte, golden string) []byte {
	t.Helper()
	if got := hex.EncodeToString(written); got != golden {
		t.Errorf("wrote %s, want %s", got, golden)
	}
	b, err := hex.DecodeString(golden)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
