package membership

import (
	"fmt"
	"strings"
	"testing"
)

// DrainAbandoned reaches the peers if the record has room, and never makes a record too large.
func TestRecord_DrainAbandoned(t *testing.T) {
	var kept, dropped bool
	for size := range maxRecord {
		rec := fullRecord()
		for i := range 2 {
			rec.Tags[fmt.Sprint(i)] = strings.Repeat("x", (size+i)/2)
		}
		if _, err := encodeRecord(rec); err != nil {
			break
		}
		rec.DrainAbandoned = true
		b, err := encodeRecord(rec)
		if err != nil {
			t.Fatalf("with %d bytes of tags: %v", size, err)
		}
		got, err := decodeRecord(b)
		if err != nil {
			t.Fatal(err)
		}
		kept, dropped = kept || got.DrainAbandoned, dropped || !got.DrainAbandoned
	}
	if !kept || !dropped {
		t.Errorf("got kept = %v and dropped = %v, want both at some size", kept, dropped)
	}
}
