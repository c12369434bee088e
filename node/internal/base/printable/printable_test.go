package printable

import (
	"encoding/json"
	"testing"
)

// The escapes leave only printable lines, and keep the meaning of the JSON text.
func TestJSON(t *testing.T) {
	const value, want = "é\u009b\u202e\U000e0001🚣", "\"é\\u009b\\u202e\\udb40\\udc01🚣\"\n"
	got := JSON([]byte(`"` + value + "\"\n"))
	var decoded string
	err := json.Unmarshal(got, &decoded)
	if string(got) != want || decoded != value {
		t.Errorf("got %q, which means %q (%v), want %q", got, decoded, err, want)
	}
}
