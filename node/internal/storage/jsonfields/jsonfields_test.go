package jsonfields

import (
	"strings"
	"testing"
)

// Unknown fields survive a rewrite exactly, while known fields can be set, changed and cleared.
func TestRewrite(t *testing.T) {
	var v struct {
		Cleared bool `json:"cleared,omitempty"`
		Changed int  `json:"changed"`
		Set     int  `json:"set,omitempty"`
	}
	unknown, err := Unmarshal([]byte(`{"cleared":true,"changed":1,"set":0,"later":[18446744073709551615]}`), &v)
	if err != nil {
		t.Fatal(err)
	}
	v.Cleared, v.Changed, v.Set = false, 2, 3
	b, err := MarshalIndent(&v, unknown)
	got := strings.Join(strings.Fields(string(b)), "")
	if want := `{"changed":2,"later":[18446744073709551615],"set":3}`; err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
