package membership

import (
	"encoding/hex"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The gossip record is the same in every release. Never change the golden bytes.
func TestGolden_Record(t *testing.T) {
	const id, cluster = "aaaaaaaa-aaaa-4aaa-8aaa-aaaaaaaaaaaa", "11111111-1111-4111-8111-111111111111"
	for _, c := range []struct {
		name   string
		claim  versionedRecord
		golden string
	}{
		{
			"minimal",
			versionedRecord{revision: 1, Record: Record{ID: id, Name: "a", Addr: "192.0.2.1:7400"}},
			"" +
				"08011210aaaaaaaaaaaa4aaa8aaaaaaaaaaaaaaa1a0161220e3139322e302e322e313a3734303079" +
				"0100000000000000800101",
		},
		{
			"unlimited room",
			versionedRecord{revision: 1, Record: Record{ID: id, Name: "a", Addr: "192.0.2.1:7400", Runs: true, Room: -1}},
			"" +
				"08011210aaaaaaaaaaaa4aaa8aaaaaaaaaaaaaaa1a0161220e3139322e302e322e313a3734303068" +
				"01790100000000000000800101",
		},
		{
			"all fields",
			versionedRecord{revision: 1 << 40, leaving: true, Record: Record{
				ID: id, Name: "a", Addr: "[2001:db8::7]:7400", Zone: "z", Tags: map[string]string{"k": "v", "e": ""},
				Incarnation: 300, Nonce: 1<<63 + 1, Cluster: cluster, Founder: 3, Shards: 512, Replicas: 7,
				MinVersion: 1, MaxVersion: 2, Runs: true, Room: 9, NoReplicas: true, Drains: true, Low: true,
				Stalled: true, Leaves: true, Ephemeral: true, Weight: 5,
			}},
			"" +
				"08011210aaaaaaaaaaaa4aaa8aaaaaaaaaaaaaaa1a016122125b323030313a6462383a3a375d3a37" +
				"3430302a017a32050a0165120032060a016b12017638ac024101000000000000804a101111111111" +
				"11411181111111111111115003580160026801700179000000000001000080010288010990018004" +
				"980107a00105a80101b00101b80101c00101c80101",
		},
	} {
		b, err := encodeRecord(c.claim)
		if got := hex.EncodeToString(b); err != nil || got != c.golden {
			t.Errorf("%s: wrote %s, want %s (error: %v)", c.name, got, c.golden, err)
		}
		b, _ = hex.DecodeString(c.golden)
		got, err := decodeRecordOf(id, b)
		if diff := cmp.Diff(c.claim, got, cmpRecord()); err != nil || diff != "" {
			t.Errorf("%s: read: %v (-want +got):\n%s", c.name, err, diff)
		}
	}
}
