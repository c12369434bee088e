package membership

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/membership/memberpb"
)

func fullRecord() versionedRecord {
	r := record(7, "[2001:db8::7]:7400")
	r.Zone, r.Tags = "zone-a", map[string]string{"a": "1", "b": "", "c": "ü"}
	r.Incarnation, r.Nonce, r.Cluster, r.Founder = 1<<60, 1<<63, testID(99), 3
	r.MinVersion, r.MaxVersion, r.Runs, r.Room, r.NoReplicas, r.Drains, r.Weight = 2, 5, true, 9, true, true, 7
	r.Shards, r.Replicas, r.Ephemeral = 512, 7, true
	return versionedRecord{Record: r, revision: 1 << 40, leaving: true}
}

func cmpRecord() cmp.Option { return cmp.AllowUnexported(versionedRecord{}, clusterNameTag{}) }

func TestRecord_Encode(t *testing.T) {
	// All fields survive a round trip.
	t.Run("RoundTrip", func(t *testing.T) {
		noRoom, noLimit := fullRecord(), fullRecord()
		noRoom.Room, noLimit.Room = 0, -1
		for _, want := range []versionedRecord{fullRecord(), noRoom, noLimit, {Record: record(1, addrOf(1)), revision: 1}} {
			b, err := encodeRecord(want)
			if err != nil {
				t.Fatal(err)
			}
			got, err := decodeRecordOf(want.ID, b)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, got, cmpRecord()); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		}
	})

	// Neither the revision nor the leave announcement changes the size, so a record that fits at
	// Open always fits.
	t.Run("SizeIsConstant", func(t *testing.T) {
		c := fullRecord()
		c.revision, c.leaving = 1, false
		a, err := encodeRecord(c)
		if err != nil {
			t.Fatal(err)
		}
		c.revision, c.leaving = 1<<63, true
		b, err := encodeRecord(c)
		if err != nil || len(a) != len(b) {
			t.Errorf("sizes %d and %d, error %v", len(a), len(b), err)
		}
	})
}

func TestRecord_Decode(t *testing.T) {
	// Every field that a peer sends is validated. See
	// https://github.com/hashicorp/memberlist/issues/362.
	t.Run("Refused", func(t *testing.T) {
		for name, edit := range map[string]func(*memberpb.Record){
			"no version":      func(m *memberpb.Record) { m.Version = 0 },
			"other id":        func(m *memberpb.Record) { m.Id[0]++ },
			"short id":        func(m *memberpb.Record) { m.Id = m.Id[1:] },
			"no revision":     func(m *memberpb.Record) { m.Revision = 0 },
			"short cluster":   func(m *memberpb.Record) { m.Cluster = m.Cluster[1:] },
			"no port":         func(m *memberpb.Record) { m.Addr = "10.0.0.1" },
			"port 0":          func(m *memberpb.Record) { m.Addr = "10.0.0.1:0" },
			"port too high":   func(m *memberpb.Record) { m.Addr = "10.0.0.1:65536" },
			"no host":         func(m *memberpb.Record) { m.Addr = ":7400" },
			"slash in host":   func(m *memberpb.Record) { m.Addr = "a/b:7400" },
			"line in name":    func(m *memberpb.Record) { m.Name = "a\nb" },
			"long name":       func(m *memberpb.Record) { m.Name = strings.Repeat("n", maxText+1) },
			"empty tag":       func(m *memberpb.Record) { m.Tags[""] = "x" },
			"line in tag":     func(m *memberpb.Record) { m.Tags["k"] = "a\nb" },
			"huge founder":    func(m *memberpb.Record) { m.Founder = 1 << 31 },
			"versions turned": func(m *memberpb.Record) { m.MinVersion = m.MaxVersion + 1 },
		} {
			c := fullRecord()
			b, err := encodeRecord(c)
			if err != nil {
				t.Fatal(err)
			}
			var m memberpb.Record
			if err := proto.Unmarshal(b, &m); err != nil {
				t.Fatal(err)
			}
			edit(&m)
			b, err = proto.Marshal(&m)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := decodeRecordOf(c.ID, b); !errors.Is(err, errMalformed) {
				t.Errorf("%s: got %v, want %v", name, err, errMalformed)
			}
		}
	})

	// A newer version is distinguished from garbage, and unknown fields are ignored.
	t.Run("Versions", func(t *testing.T) {
		c := fullRecord()
		b, err := encodeRecord(c)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := decodeRecordOf(c.ID, append(bytes.Clone(b), 0x08, 2)); !errors.Is(err, errVersion) { // the last value of a field counts
			t.Errorf("version 2: got %v, want %v", err, errVersion)
		}
		got, err := decodeRecordOf(c.ID, append(bytes.Clone(b), 0xf8, 0x06, 1)) // field 111
		if diff := cmp.Diff(c, got, cmpRecord()); err != nil || diff != "" {
			t.Errorf("unknown field: error %v (-want +got):\n%s", err, diff)
		}
	})
}

// No input makes the decoder panic, and accepted input survives a round trip.
//
// See https://github.com/hashicorp/memberlist/issues/362.
func FuzzRecord_Decode(f *testing.F) {
	b, err := encodeRecord(fullRecord())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte{})
	f.Add(bytes.Repeat([]byte{0xff}, maxRecord+1))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := decodeRecord(b)
		if err != nil {
			return
		}
		again, err := encodeRecord(c)
		if errors.Is(err, errTooLarge) {
			return // an input without a phase is two bytes shorter
		}
		if err != nil {
			t.Fatalf("accepted, but cannot be encoded: %v", err)
		}
		got, err := decodeRecordOf(c.ID, again)
		if err != nil {
			t.Fatal(err)
		}
		if len(c.Tags) == 0 {
			c.Tags, got.Tags = nil, nil
		}
		if diff := cmp.Diff(c, got, cmpRecord()); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

// Advice reaches the peers, and never makes a record too large.
func TestRecord_Advice(t *testing.T) {
	plain := versionedRecord{Record: record(1, addrOf(1)), revision: 1}
	plain.Zone = strings.Repeat("z", maxText)
	for n := range maxText {
		plain.Name = strings.Repeat("n", n)
		without, err := encodeRecord(plain)
		if err != nil {
			return
		}
		advised := plain
		advised.Unfit, advised.HasProblems = 5, true
		b, err := encodeRecord(advised)
		if err != nil {
			t.Fatalf("%d bytes without advice: %v", len(without), err)
		}
		got, err := decodeRecord(b)
		if fits := len(without)+6 <= maxRecord; err != nil || fits != (got.Unfit == 5 && got.HasProblems) {
			t.Fatalf("%d bytes without advice: got %d, %v, %v", len(without), got.Unfit, got.HasProblems, err)
		}
	}
	t.Error("the record never reached its limit")
}
