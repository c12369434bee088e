package admin_test

import (
	"context"
	"encoding/json"
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

const (
	markup  = "\"'></textarea><x-bad onclick=a>"
	escapes = markup + "\u202e\x1b[2J\u009b\x7f\r\n\x00+ &%2f/../#?"
	binary  = escapes + "\xff\xc0\xed\xa0\x80"
)

// harmless reports whether s has only characters that a terminal or a page shows as they are.
func harmless(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) && r != '\n' })
}

// Any bytes survive JSON, and both the JSON and the printed form are harmless.
func FuzzText(f *testing.F) {
	for _, seed := range []string{"", "plain", "\ufffd", "\U000e0001", `{"base64":"AA=="}`, markup, escapes, binary} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		var got admin.Text
		encoded := must(json.Marshal(admin.Text(s)))
		if err := json.Unmarshal(encoded, &got); err != nil || string(got) != s {
			t.Errorf("%q came back from %s as %q, %v", s, encoded, string(got), err)
		}
		if !harmless(string(encoded)) || !harmless(got.String()) {
			t.Errorf("%q: the JSON %q or the printed form %q is not harmless", s, encoded, got.String())
		}
		_ = got.UnmarshalJSON([]byte(s)) // must not panic
	})
}

// Hostile keys, values, names and tags come through the API unchanged, and stay text in the pages.
func TestHandler_HostileText(t *testing.T) {
	o := &nodetest.Options{Config: func(_ int, c *node.Config) {
		c.Name, c.Zone, c.Tags = markup, markup, map[string]string{markup: markup}
	}}
	harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		s, shard := serve(t, n, tokens()), n.ShardAt(1)
		go discovery.Register(ctx, n, discovery.Service{Name: "api", Addr: "127.0.0.1:80", Tags: map[string]string{"v": escapes}}, nil)
		go cron.Run(ctx, n, escapes, cron.Every(time.Hour), nil, func(context.Context, cron.Job) error { return nil })
		time.Sleep(5 * time.Second)

		locks := map[string]*node.Lock{}
		for _, text := range []string{markup, escapes, binary} {
			must(s.Put(ctx, admin.Where{}, text, []byte(text), nil))
			if got := must(shard.Get(ctx, text)); string(got.Value) != text {
				t.Errorf("put stored %q, want %q", got.Value, text)
			}
			if got := must(s.Get(ctx, admin.Where{}, text)); string(got.Key) != text || string(*got.Value) != text {
				t.Errorf("get: got %v = %v, want %q", got.Key, got.Value, text)
			}
			locks[text] = must(shard.Lock(ctx, text, &node.LockOptions{Value: []byte(text)}))
			must(shard.RunOnce(ctx, text, nil, harness.JobResult(text)))
			q := admin.Query{Prefix: text, Values: true}
			if got := must(s.Locks(ctx, q)).Items[0]; string(got.Name) != text || string(got.Holders[0].Value) != text {
				t.Errorf("locks: got %+v, want the name and value %q", got, text)
			}
			if got := must(s.Jobs(ctx, q)).Items[0]; string(got.Name) != text || string(got.Result) != text {
				t.Errorf("jobs: got %+v, want the name and result %q", got, text)
			}
		}

		key, revealed := url.QueryEscape(binary), html.EscapeString("<x-bad onclick=a>")
		for _, page := range []string{
			"overview", "nodes", "shards", "locks", "jobs", "cron", "services", "keys", "timeline",
			"keys?prefix=" + key, "keys?shard=" + key, "record?key=" + key, "record?key=" + url.QueryEscape(markup), "force-release?name=" + key,
		} {
			body := s.request(rootToken, "GET ui/"+page, "").body
			_, content, _ := strings.Cut(body, "<main")
			content, _, _ = strings.Cut(content, "</main>")
			if strings.Contains(body, "<x-bad") || !harmless(body) || !strings.Contains(content, revealed) {
				t.Errorf("the page %s does not show the text as text:\n%s", page, body)
			}
		}
		for _, route := range []string{"status", "shards", "events", "locks", "jobs", "schedules", "services", "records?values=true"} {
			if body := s.want("GET v1/"+route, "", 200, "x-bad").body; strings.Contains(body, "<") || !harmless(body) {
				t.Errorf("the JSON of %s is not harmless: %q", route, body)
			}
		}

		// A link carries the name without loss, through the confirmation to the release.
		page := s.want("GET ui/locks?prefix="+key, "", 200, "Force release").body
		confirm := s.want("GET ui/"+attribute(page, "href", "force-release"), "", 200, "Force release?").body
		s.want("POST ui/"+attribute(confirm, "action", "force-release"), "", 303, "")
		harness.WantLost(t, "the released lock", locks[binary], time.Now(), time.Second)
		check(locks[escapes].Check())
	})
}

// attribute returns the first value of an attribute in a page that begins with prefix.
func attribute(page, name, prefix string) string {
	match := regexp.MustCompile(name + `="(` + prefix + `[^"]*)"`).FindStringSubmatch(page)
	if match == nil {
		return "no-such-attribute"
	}
	return html.UnescapeString(match[1])
}

// Tokens and revisions beyond the range of JavaScript's integers are strings.
func TestJSON_LargeNumbers(t *testing.T) {
	const large = 1<<60 + 1
	for _, v := range []any{
		admin.Shard{Token: large, Revision: large}, admin.Lock{Closed: large}, admin.Party{Token: large},
		admin.Job{Token: large}, admin.Record{Create: large, Mod: large}, admin.Written{Revision: large},
		admin.Change{Revision: large}, admin.Schedule{LastToken: large},
	} {
		if got := string(must(json.Marshal(v))); !strings.Contains(got, `"1152921504606846977"`) || strings.Contains(got, ":1152") {
			t.Errorf("%T: got %s, want the numbers as strings", v, got)
		}
	}
}
