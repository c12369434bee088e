package admin_test

import (
	"fmt"
	"html"
	"io"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// Every page and confirmation ignores foreign parameters, even malformed ones, while the API refuses them.
func TestDashboard_ForeignParameters(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		for _, screen := range admin.Screens() {
			want := s.request(rootToken, "GET ui/"+screen, "").status
			got := s.request(rootToken, "GET ui/"+screen+"?utm_source=chat&utm_source=mail&fbclid=a;b%zz&%zz", "")
			if got.status != want || strings.Contains(got.body, "utm_source") {
				t.Errorf("%s: got status %d and %.3000s, want %d and no trace of the parameters", screen, got.status, got.body, want)
			}
		}
		s.want("GET ui/keys?shard=%zz", "", 400, "invalid")
		s.want("GET v1/status?utm_source=chat", "", 400, "unknown parameter")
	})
}

// A list keeps its filter and its position while the user visits a record, a task or an action.
func TestDashboard_ListsKeepPlace(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		s, shard := serve(t, n, tokens()), n.ShardAt(1)
		set := must(task.Open[int](ctx, n, "tenants", nil))
		for i := range 3 {
			key := fmt.Sprint("a&\xff", i)
			harness.MustPut(t, shard, key, "v")
			harness.MustLock(t, shard, key)
			must(shard.RunOnce(ctx, key, nil, harness.JobResult("")))
			check(set.Put(ctx, key, i))
		}
		secondPage := func(list string) string {
			return attribute(s.page(list+"limit=1&prefix=a%26%FF"), `rel="next" href`, "")
		}
		button := func(address, label string) string {
			return html.UnescapeString(regexp.MustCompile(`href="([^"]*)">` + label + "<").FindStringSubmatch(s.page(address))[1])
		}
		wantPlace := func(step, got, want string) {
			t.Helper()
			if got, _, _ := strings.Cut(got, "&done="); got != want {
				t.Errorf("%s: got the address %q, want %q", step, got, want)
			}
		}

		for _, x := range []struct{ list, action string }{
			{"locks?", "request-revoke"}, {"locks?", "force-release"}, {"jobs?", "forget-job"}, {"task-set?set=tenants&", "pause-task"},
		} {
			list := secondPage(x.list)
			wantPlace("cancel "+x.action, button(attribute(s.page(list), "href", x.action), "Cancel"), list)
			wantPlace(x.action, s.submit(s.formOf(list, x.action), ""), list)
		}
		for _, x := range []struct{ list, subject string }{{"keys?", "record"}, {"task-set?set=tenants&", "task"}} {
			list := secondPage(x.list)
			editor := attribute(s.page(list), "href", x.subject+`\?`)
			wantPlace("leave the "+x.subject, button(editor, "Back"), list)
			saved := s.submit(s.formOf(editor, "put-"+x.subject), "value=7")
			wantPlace("leave the saved "+x.subject, button(saved, "Back"), list)
			wantPlace("delete the "+x.subject, s.submit(s.formOf(saved, "delete-"+x.subject), ""), list)
		}
		for _, back := range []string{"//other.test/keys", "https://other.test", "javascript:alert(1)", "remove?node=node-0"} {
			wantPlace(back, button("record?key=k&back="+url.QueryEscape(back), "Back"), "keys")
		}
	})
}

// An edit survives the end of the sign-in and a wrong token. A value from another site does not.
func TestDashboard_EditSurvivesSignIn(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		s := serve(t, n, tokens())
		must(task.Open[string](ctx, n, "tenants", nil))
		edit := "\n\"</textarea>" + strings.Repeat("x", 20<<10) + `"`
		for editor, action := range map[string]string{"record?key=k": "put-record", "task?set=tenants&key=k": "put-task"} {
			s.HTTP.Jar = must(cookiejar.New(nil))
			post := func(address string, form url.Values) string {
				resp, err := s.HTTP.PostForm(s.URL+"/ui/"+address, form)
				check(err)
				defer resp.Body.Close()
				return string(must(io.ReadAll(resp.Body)))
			}
			form := s.formOf(editor, action)
			if page := s.request("", "POST ui/"+form, "value=planted", "Sec-Fetch-Site", "cross-site").body; strings.Contains(page, "planted") {
				t.Errorf("%s: the page offers to save a value from another site", editor)
			}
			page := post(form, url.Values{"value": {edit}})
			for _, token := range []string{"wrong", tokenFor(admin.PermRead), rootToken} {
				kept := regexp.MustCompile(`(?s)<textarea name="value".*?>\n(.*)</textarea>`).FindStringSubmatch(page)
				if kept == nil || html.UnescapeString(kept[1]) != edit {
					t.Fatalf("%s, before the token %q: got %.3000s, want a form with the edit", editor, token, page)
				}
				page = post(attribute(page, "action", `sign-in\?`), url.Values{"token": {token}, "value": {edit}})
			}
			if got := messageOf(page); !strings.Contains(got, "is stored") {
				t.Errorf("%s: got the message %q, want the edit stored", editor, got)
			}
			s.want("GET ui/"+editor, "", 200, strings.Repeat("x", 20<<10))
		}
	})
}

// Find begins with the shard that has the record, and with the owner of that shard.
func TestDashboard_FindLeadsWithRecord(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		n := c.Node(0)
		s, own := serve(t, n, tokens()), n.Shard("k").ID()
		owners := func() (names []string) {
			for _, match := range regexp.MustCompile(`<dt>Owner</dt><dd>(\S+)`).FindAllStringSubmatch(s.page("locate?key=k"), -1) {
				names = append(names, match[1])
			}
			return names
		}
		ofDefault, ofOther := c.Node(c.AwaitOwner(own)).Name(), c.Node(c.AwaitOwner(3-own)).Name()
		if got := owners(); ofDefault == ofOther || !slices.Equal(got, []string{ofDefault}) {
			t.Errorf("without a record: got the owners %q, want only %s, and not %s", got, ofDefault, ofOther)
		}
		harness.MustPut(t, n.ShardAt(3-own), "k", "v")
		if got, want := owners(), []string{ofOther, ofDefault}; !slices.Equal(got, want) {
			t.Errorf("got the owners %q, want %q", got, want)
		}
	})
}
