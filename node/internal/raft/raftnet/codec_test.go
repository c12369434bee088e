package raftnet

import (
	"bytes"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/transport"
)

// A hello survives a round trip, and every truncated or extended hello is rejected.
func TestHello_RoundTrip(t *testing.T) {
	h := hello{format: 300, boot: Boot{7, 1 << 63}, cluster: clusterX, node: nodeA, target: nodeB}
	wire := h.append(nil)
	got, err := decodeHello(wire)
	if diff := cmp.Diff(h, got, cmp.AllowUnexported(hello{})); err != nil || diff != "" {
		t.Error(err, diff)
	}
	for i := range wire {
		if _, err := decodeHello(wire[:i]); err == nil {
			t.Errorf("the first %d bytes were accepted", i)
		}
	}
	if _, err := decodeHello(append(wire, 0)); !errors.Is(err, errNotHello) {
		t.Errorf("a longer one: got %v, want errNotHello", err)
	}
}

// The dialler interprets each reply as the receiver intended.
func TestHello_Answers(t *testing.T) {
	ours := hello{format: 1, cluster: clusterX, node: nodeA, target: nodeB}
	here := NewFactory(Config{Cluster: clusterX, Self: nodeA}).c
	for _, c := range []struct {
		cluster, self string
		admitted      bool
		want, heard   error
	}{
		{clusterX, nodeB, true, nil, nil},
		{clusterY, nodeB, true, ErrForeignCluster, ErrForeignCluster},
		{clusterX, nodeC, true, errWrongNode, errWrongNode},
		{clusterX, nodeB, false, errDuplicatePeer, errDuplicateSelf},
		{clusterX, nodeC, false, errDuplicatePeer, errDuplicateSelf},
		{clusterY, nodeB, false, ErrForeignCluster, ErrForeignCluster},
	} {
		there := NewFactory(Config{Cluster: c.cluster, Self: c.self, Boot: Boot{3, 4}, Admit: func(string, Boot) bool { return c.admitted }}).c
		answer, refusal := there.checkHello(ours)
		if got := here.checkHelloReply(answer, nodeB); !errors.Is(refusal, c.want) || !errors.Is(got, c.heard) {
			t.Errorf("%+v: receiver %v, dialler %v", c, refusal, got)
		}
	}
	for _, answer := range [][]byte{nil, {0}, {77}} {
		if err := here.checkHelloReply(answer, nodeB); !errors.Is(err, errRefused) {
			t.Errorf("%v: got %v, want errRefused", answer, err)
		}
	}
	good := Boot{3, 4}.append([]byte{helloAccepted})
	for _, answer := range [][]byte{good[:1], good[:len(good)-1], append(good, 0)} {
		if err := here.checkHelloReply(answer, nodeB); !errors.Is(err, errNotHello) {
			t.Errorf("%v: got %v, want errNotHello", answer, err)
		}
	}
	here.Admit = func(node string, b Boot) bool { return node != nodeB || b != Boot{3, 4} }
	if err := here.checkHelloReply(good, nodeB); !errors.Is(err, errDuplicatePeer) {
		t.Errorf("welcome by another process of the peer: got %v, want errTwin", err)
	}
}

// An oversized message is rejected before memory is allocated for it.
func TestEncode_TooLarge(t *testing.T) {
	chunk := chunkOf(0, 1, chunkLimit)
	if _, err := encode(nil, frameChunk, &chunk, chunkLimit); !errors.Is(err, transport.ErrFrameTooLarge) {
		t.Errorf("got %v, want ErrFrameTooLarge", err)
	}
}

// Buffers are reused, but a buffer that grew for a rare large frame is dropped.
func TestEncode_Buffers(t *testing.T) {
	batch := batchOf(nodeA, 1)
	first, err := encode(nil, frameBatch, &batch, batchLimit)
	if err != nil {
		t.Fatal(err)
	}
	second, err := encode(reusable(first), frameBatch, &batch, batchLimit)
	if err != nil || &first[0] != &second[0] {
		t.Errorf("got another buffer, %v", err)
	}
	if got := reusable(make([]byte, maxReusedBuffer+1)); got != nil {
		t.Errorf("kept %d bytes", cap(got))
	}
}

// No input makes decodeBatch panic. Accepted input is safe to pass to dragonboat and can be encoded
// again.
func FuzzDecodeBatch(f *testing.F) {
	batch := batchOf(nodeA, 1)
	seed, err := batch.Marshal()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add([]byte{})
	f.Add([]byte{0x0a, 0xff, 0xff, 0xff, 0xff, 0x7f})
	f.Fuzz(func(t *testing.T, b []byte) {
		batch, err := decodeBatch(b, nodeA)
		if err != nil {
			return
		}
		for _, m := range batch.Requests {
			if m.To == 0 || m.From == 0 || m.Type < 0 || m.Type >= pb.LogQuery {
				t.Fatalf("accepted %+v", m)
			}
		}
		if _, err := encode(nil, frameBatch, &batch, batchLimit); err != nil {
			t.Fatal(err)
		}
	})
}

// No input makes decodeChunk panic, and accepted input can be encoded again.
func FuzzDecodeChunk(f *testing.F) {
	chunk := chunkOf(0, 1, 8)
	seed, err := chunk.Marshal()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		chunk, err := decodeChunk(b)
		if err != nil {
			return
		}
		if _, err := encode(nil, frameChunk, &chunk, chunkLimit); err != nil {
			t.Fatal(err)
		}
	})
}

// No input makes decodeHello panic, and accepted input is canonical except for the varint.
func FuzzDecodeHello(f *testing.F) {
	f.Add(hello{format: 1, cluster: clusterX, node: nodeA, target: nodeB}.append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := decodeHello(b)
		if err != nil {
			return
		}
		again, err := decodeHello(h.append(nil))
		if err != nil || again != h || !bytes.HasSuffix(b, h.append(nil)[2:]) && h.format < 128 {
			t.Fatalf("got %+v, then %+v, %v", h, again, err)
		}
	})
}

// A connection proceeds only after a welcome.
func FuzzHelloAnswer(f *testing.F) {
	f.Add(Boot{1, 2}.append([]byte{helloAccepted}))
	f.Add(append([]byte{wrongCluster}, clusterX...))
	c := &Config{Admit: func(string, Boot) bool { return true }}
	f.Fuzz(func(t *testing.T, answer []byte) {
		if err := c.checkHelloReply(answer, nodeB); err == nil && answer[0] != helloAccepted {
			t.Errorf("went on after the answer %q", answer)
		}
	})
}
