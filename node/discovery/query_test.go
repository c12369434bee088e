package discovery

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
)

// A query is refused with ErrInvalid, or all of its tags and revisions take effect as written.
func FuzzQuery(f *testing.F) {
	for _, raw := range []string{
		"revision=7&wait=60s&tag=version=2", "revision=1&revision=2", "revision=1.8e18", "revision=18446744073709551615",
		"tag=a%3Db&tag=a=c", "tag=%ff=1;x", "wait=-1s",
	} {
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		query, queryErr := parseQuery(raw, []string{"revision", "wait", "tag"})
		tags, tagsErr := parseTags(query)
		after, wait, pollErr := parsePoll(query)
		if err := errors.Join(queryErr, tagsErr, pollErr); errors.Is(err, node.ErrInvalid) {
			return
		} else if err != nil || wait < 0 || wait > maxWait || after+1 == 0 || len(tags) != len(query["tag"]) {
			t.Fatalf("%q: got revision %d, wait %v, tags %q and error %v", raw, after, wait, tags, err)
		}
		for key, value := range tags {
			if !slices.Contains(query["tag"], key+"="+value) {
				t.Errorf("%q: got the tag %q=%q", raw, key, value)
			}
		}
		for _, text := range query["revision"] {
			if strings.TrimLeft(text, "0") != strings.TrimLeft(fmt.Sprintf("%d", after), "0") {
				t.Errorf("%q: got revision %d, want %s", raw, after, text)
			}
		}
	})
}
