package transport

import (
	"bytes"
	"encoding/hex"
	"testing"
)

// The golden bytes in this file are the same in every release. Never change them: a cluster that
// is being upgraded still has nodes that send and expect them.

func TestGolden_ConnectionHeader(t *testing.T) {
	for p, golden := range map[Proto]string{
		Raft:     "6f61724c0101",
		RPC:      "6f61724c0102",
		Gossip:   "6f61724c0103",
		Snapshot: "6f61724c0104",
		HTTP:     "6f61724c0105",
	} {
		if got := hex.EncodeToString(appendHeader(nil, p)); got != golden {
			t.Errorf("%v: wrote %s, want %s", p, got, golden)
		}
		b, _ := hex.DecodeString(golden)
		if got, err := parseHeader([headerSize]byte(b)); err != nil || got != p {
			t.Errorf("%s: read %v, %v, want %v", golden, got, err, p)
		}
	}
}

func TestGolden_Frame(t *testing.T) {
	for payload, golden := range map[string]string{
		"":        "00000000c74b6748",
		"payload": "07000000b1e96d0f7061796c6f6164",
	} {
		frame, err := AppendFrame(nil, []byte(payload), 100)
		if got := hex.EncodeToString(frame); err != nil || got != golden {
			t.Errorf("%q: wrote %s, want %s (error: %v)", payload, got, golden, err)
		}
		b, _ := hex.DecodeString(golden)
		if got, err := ReadFrame(bytes.NewReader(b), nil, 100); err != nil || string(got) != payload {
			t.Errorf("%s: read %q, %v, want %q", golden, got, err, payload)
		}
	}
}
