package rpc

import (
	"bytes"
	"encoding/hex"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/transport"
)

// Each kind of frame is the same in every release. Never change the golden bytes.
func TestGolden_Frames(t *testing.T) {
	for golden, m := range map[string]message{
		"0900000010fecafb010000000000000000": {kind: kindPing, body: []byte{}},
		"1a000000b11ac0020205040302010000000706005ed0b20000000072657175657374": {
			kind: kindRequest, id: 0x0102030405, code: 0x0607, timeout: 3 * time.Second, body: []byte("request"),
		},
		"11000000582a3bc6030200000000000000726573706f6e7365": {kind: kindResponse, id: 2, body: []byte("response")},
		"10000000054bc8e704030000000000000005046572726f72":   {kind: kindError, id: 3, code: 0x0405, body: []byte("error")},
		"090000004ebe1804050400000000000000":                 {kind: kindCancel, id: 4, body: []byte{}},
	} {
		frame, err := appendMessage(nil, &m, 100)
		if got := hex.EncodeToString(frame); err != nil || got != golden {
			t.Errorf("kind %d: wrote %s, want %s (error: %v)", m.kind, got, golden, err)
		}
		b, _ := hex.DecodeString(golden)
		payload, err := transport.ReadFrame(bytes.NewReader(b), nil, 100)
		if err != nil {
			t.Errorf("kind %d: %v", m.kind, err)
			continue
		}
		got, err := parseMessage(payload)
		if diff := cmp.Diff(m, got, cmp.AllowUnexported(message{})); err != nil || diff != "" {
			t.Errorf("kind %d: read: %v (-want +got):\n%s", m.kind, err, diff)
		}
	}
}
