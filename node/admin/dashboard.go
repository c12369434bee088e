package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
)

const homePage = "overview"

// A page is one screen of the dashboard, at PREFIX/ui/name. Its template is ui/name.html.
type page struct {
	Name, Title string
	Parent      string // the page in the navigation that this page belongs to; empty for those pages
	permission  Permission
	params      string
	load        func(*call) (any, error)
}

// refreshes reports whether the page keeps its live regions up to date.
func (p page) refreshes() bool { return p.load != nil }

// advisesOnRestart reports whether the page says if a node may be restarted.
func (p page) advisesOnRestart() bool { return p.Name == homePage || p.Name == "nodes" }

func pages() []page {
	return []page{
		{homePage, "Overview", "", PermStatus, "", answer((*call).overview)},
		{"locate", "Find a key", homePage, PermRead, "key", answer((*call).locate)},
		{"why", "History of a key", homePage, PermRead, "key set pool", answer((*call).why)},
		{"nodes", "Nodes", "", PermStatus, "", answer((*call).memberRows)},
		{"shards", "Shards", "", PermStatus, "", answer((*call).shardTable)},
		{"locks", "Locks", "", PermRead, listParams + "waiting", answer((*call).lockTables)},
		{"jobs", "Jobs", "", PermRead, listParams + "state", answer((*call).jobTables)},
		{"tasks", "Tasks", "", PermRead, "", answer((*call).taskSets)},
		{"task-set", "Task set", "tasks", PermRead, pageParams + "set failing", answer((*call).tasks)},
		{"task", "Task", "tasks", PermRead, "set key", answer((*call).taskView)},
		{"loops", "Loops", "", PermRead, "", answer((*call).loops)},
		{"loop", "Loop", "loops", PermRead, "name", answer((*call).loopView)},
		{"loop-keys", "Failing keys", "loops", PermRead, loopKeysParams + "escaped_name", answer((*call).loopKeysView)},
		{"pools", "Pools", "", PermRead, "", answer((*call).pools)},
		{"entities", "Entities", "", PermRead, "", answer((*call).entityKinds)},
		{"entity-keys", "Entities", "entities", PermRead, pageParams + "kind", answer((*call).entityKeys)},
		{"entity", "Entity", "entities", PermRead, "kind key", answer((*call).entityView)},
		{"cron", "Cron", "", PermRead, "", answer((*call).schedules)},
		{"schedule", "Recent runs", "cron", PermRead, "name", answer((*call).scheduleRuns)},
		{"services", "Services", "", PermRead, "", answer((*call).serviceTables)},
		{"keys", "Keys", "", PermRead, listParams + "library", answer((*call).serviceRecords)},
		{"record", "Record", "keys", PermRead, whereParams + "key", answer((*call).recordEditor)},
		{"timeline", "Timeline", "", PermStatus, "", answer((*call).events)},
	}
}

// serveDashboard serves everything under PREFIX/ui/. All links are relative, so the prefix can be
// anything, and a proxy may rewrite it.
func (c *call) serveDashboard(name string) {
	c.useSession()
	c.back = backOf("?" + c.r.URL.RawQuery)
	reading := c.r.Method == http.MethodGet || c.r.Method == http.MethodHead
	all := pages()
	at := slices.IndexFunc(all, func(p page) bool { return p.Name == name })
	a, isAction := actions()[name]
	switch {
	case reading && slices.Contains([]string{".css", ".js", ".svg"}, path.Ext(name)):
		http.ServeFileFS(c.w, c.r, files, "ui/"+name)
	case reading && at >= 0:
		c.showPage(all[at])
	case reading && isAction:
		c.confirm(name, a)
	case reading && name == "sign-in":
		c.render(c.newView(page{Title: "Sign in"}), "sign-in")
	case c.r.Method == http.MethodPost && isAction:
		c.perform(name, a)
	case c.r.Method == http.MethodPost && name == "sign-in":
		c.signIn()
	case c.r.Method == http.MethodPost && name == "sign-out":
		c.signOut()
	default:
		c.access, _ = c.authenticate() // Only the navigation depends on the result.
		c.renderError(page{Title: "Not found"}, fmt.Errorf("%w: %s", errNoRoute, quote(name)))
	}
}

func (c *call) showPage(p page) {
	receipt := c.r.URL.Query().Get("done")
	c.keepParams(p.params, false) // A filter form also sends the fields that were left blank.
	err := c.admit(p.permission)
	if err == nil {
		err = c.parseQuery(p.params)
	}
	var data any
	var report notice
	if err == nil {
		done := c.expectOutage()
		data, err = p.load(c)
		if err == nil {
			report = c.reportOn(receipt)
		}
		done()
	}
	if err != nil {
		c.renderError(p, err)
		return
	}
	v := c.newView(p)
	v.Data = data
	v.Live = p.refreshes()
	v.Report = report
	c.render(v, p.Name)
}

// redirect sends the browser to a relative address. http.Redirect would make the address absolute,
// without the prefix that was stripped.
func (c *call) redirect(to string) {
	c.w.Header().Set("Location", to)
	c.w.WriteHeader(http.StatusSeeOther)
}

// pathToDashboard returns the relative path from a request for a folder to PREFIX/ui/.
func pathToDashboard(r *http.Request, folder string) string {
	if folder == "ui" {
		return ""
	}
	if r.URL.Path == "" { // The stripped prefix may lack its final slash.
		requested, _, _ := strings.Cut(cmp.Or(r.RequestURI, "/"), "?")
		if !strings.HasSuffix(requested, "/") {
			return "./" + path.Base(requested) + "/ui/"
		}
	}
	return "ui/"
}
