package settings

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// A list may have several lines, and any value may end with a line break.
func TestCheck(t *testing.T) {
	join, url, name := &pflag.Flag{Name: "join"}, &pflag.Flag{Name: "url"}, &pflag.Flag{Name: "name"}
	tags := &pflag.Flag{Name: "tags", Value: TagsFlag{}}
	for _, c := range []struct {
		flag    *pflag.Flag
		value   string
		refused bool
	}{
		{name, "a\r\n", false},
		{name, "a\nb:1", true},
		{join, "a:1\n[::1]:2,\r\n\tc.d:3\n", false},
		{join, "[\n 'a:1',\n 'b:2'\n]", false},
		{join, "a:1,\nOARLOCK_BIND=b:2", true},
		{url, "https://a/admin\nhttps://b/admin", false},
		{url, "https://a\rDATABASE=postgres://u:p@b", true},
		{tags, "a=1,\r\n  B=2", false},
		{tags, "a=1,\rB=2", true},
		{tags, "a=1\nB=2", true},
	} {
		if err := Check(c.flag, c.value); (err != nil) != c.refused {
			t.Errorf("%s = %q: got %v, want a refusal: %t", c.flag.Name, c.value, err, c.refused)
		}
	}
}

// The error does not print the password of a URL that precedes the control character.
func TestCheck_Password(t *testing.T) {
	err := Check(&pflag.Flag{Name: "url"}, "https://admin:hush@a\rB=2")
	if err == nil || strings.Contains(err.Error(), "hush") {
		t.Errorf("got %v, want a refusal without the password", err)
	}
}
