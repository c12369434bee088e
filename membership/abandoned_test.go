package membership

import (
	"fmt"
	"strings"
	"testing"
)

// An advisory field reaches the peers if the record has room, and never makes a record too large.
func TestRecord_AdvisoryFields(t *testing.T) {
	for name, field := range map[string]func(*versionedRecord) *bool{
		"DrainAbandoned":  func(r *versionedRecord) *bool { return &r.DrainAbandoned },
		"KeepsSuccessors": func(r *versionedRecord) *bool { return &r.KeepsSuccessors },
	} {
		t.Run(name, func(t *testing.T) { wantAdvisory(t, field) })
	}
}

func wantAdvisory(t *testing.T, field func(*versionedRecord) *bool) {
	var kept, dropped bool
	for size := range maxRecord {
		rec := fullRecord()
		for i := range 2 {
			rec.Tags[fmt.Sprint(i)] = strings.Repeat("x", (size+i)/2)
		}
		if _, err := encodeRecord(rec); err != nil {
			break
		}
		*field(&rec) = true
		b, err := encodeRecord(rec)
		if err != nil {
			t.Fatalf("with %d bytes of tags: %v", size, err)
		}
		got, err := decodeRecord(b)
		if err != nil {
			t.Fatal(err)
		}
		kept, dropped = kept || *field(&got), dropped || !*field(&got)
	}
	if !kept || !dropped {
		t.Errorf("got kept = %v and dropped = %v, want both at some size", kept, dropped)
	}
}
