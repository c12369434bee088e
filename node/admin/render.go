package admin

import (
	"bytes"
	"cmp"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/oarlock/oarlock/node/internal/base"
)

//go:embed ui
var files embed.FS

// A view is what a template sees.
type view struct {
	Page     page
	Nav      []page
	Access   Access
	Status   *Status // nil without PermStatus
	Outage   *outage // nil without PermStatus, too
	Restart  RestartAdvice
	Repairs  []repair
	Others   []dashboardLink
	Query    url.Values
	Data     any
	Err      *Error
	Report   notice // on the action that has led to the page
	JobsHeld bool
	Live     bool // the page refreshes itself
	Session  bool // the browser has a token
	SignIn   bool // a token could give more access
	// SignInAddress leads to the form for a token, and from there back to this page.
	SignInAddress string
	HasFlags      bool // the node takes its token from a flag or variable
	// Back is the page that the user has come from, with its filter and position. It is empty if the link does not say.
	Back string
	// Edit is the value of a form that could not be saved, so that the user does not lose it.
	Edit *string
}

// Can reports whether the viewer has a permission.
func (v view) Can(p Permission) bool { return v.Access.Has(p) }

// Unreadable reports whether a page has failed because the cluster did not answer its reads.
func (v view) Unreadable() bool {
	return v.Page.load != nil && v.Status != nil && v.Status.Cluster != "" && v.Err.Status == http.StatusServiceUnavailable
}

// With returns the view with other data, for a nested template.
func (v view) With(data any) view {
	v.Data = data
	return v
}

// Section returns the name of the page in the navigation.
func (v view) Section() string { return cmp.Or(v.Page.Parent, v.Page.Name) }

// Here returns the address of the current page, without a receipt.
func (v view) Here() string { return withParam(addressOf(v.Page.Name, v.Query), "back", v.Back) }

// Link is like the function link, for a page or action that leads back to the current page.
func (v view) Link(name string, pairs ...any) string {
	return withParam(link(name, pairs...), "back", v.Here())
}

// Turn returns the address of another page of the current listing.
func (v view) Turn(cursor string) string {
	query := url.Values{}
	for name, values := range v.Query {
		if name != "cursor" {
			query[name] = values
		}
	}
	if cursor != "" {
		query.Set("cursor", cursor)
	}
	return v.Page.Name + "?" + query.Encode()
}

func (c *call) newView(p page) view {
	_, noCookie := c.r.Cookie(sessionCookie)
	v := view{Page: p, Access: c.access, Query: c.query, Session: noCookie == nil, SignIn: c.authorize != nil, Back: c.back}
	v.JobsHeld = len(c.access.Permissions) > 0 && c.node.JobsHeld()
	v.Nav = slices.DeleteFunc(pages(), func(p page) bool { return p.Parent != "" || !c.access.Has(p.permission) })
	if c.access.Has(PermStatus) {
		c.addStatus(&v)
	}
	v.SignInAddress = link("sign-in", "next", c.pageAfterSignIn())
	v.HasFlags = c.configuredByFlags()
	return v
}

func (c *call) addStatus(v *view) {
	h, err := c.clusterHealth()
	if err != nil { // The node is closed, or the client is gone.
		return
	}
	v.Status = new(c.statusOf(h))
	v.Outage = outageOf(h)
	v.Repairs = repairsOf(h)
	v.Others = c.otherDashboards(h)
	if v.Page.advisesOnRestart() {
		v.Restart = c.adviseOnRestart(*v.Status)
	}
}

// renderError shows a failure. A page that failed for a passing reason keeps refreshing itself.
func (c *call) renderError(p page, err error) {
	v := c.newView(p)
	if c.form.Has("value") {
		v.Edit = new(strings.ReplaceAll(c.form.Get("value"), "\r\n", "\n"))
	}
	v.Err = c.discloseError(err)
	v.Live = p.refreshes() && v.Err.Status == http.StatusServiceUnavailable
	if v.SignIn && (errors.Is(err, ErrUnauthenticated) || errors.Is(err, ErrForbidden)) {
		c.render(v, "sign-in")
		return
	}
	c.render(v, "error")
}

func (c *call) render(v view, name string) {
	var b bytes.Buffer
	if err := c.templates()[name].ExecuteTemplate(&b, "layout.html", v); err != nil {
		c.writeError(err)
		return
	}
	c.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	if v.Err != nil {
		c.w.WriteHeader(v.Err.Status)
	}
	_, _ = c.w.Write(reveal(b.Bytes())) // An error means that the client is gone.
}

// reveal replaces invisible characters and invalid bytes in a page by their escapes. html/template
// keeps text from becoming markup, but a name could still reverse or hide the text beside it.
func reveal(page []byte) []byte {
	out := make([]byte, 0, len(page))
	for len(page) > 0 {
		r, size := utf8.DecodeRune(page)
		malformed := r == utf8.RuneError && size == 1
		if malformed || invisible(r) {
			out = append(out, strings.Trim(strconv.Quote(string(page[:size])), `"`)...)
		} else {
			out = append(out, page[:size]...)
		}
		page = page[size:]
	}
	return out
}

func invisible(r rune) bool { return r != '\n' && r != '\t' && unprintable(r) }

// parseTemplates combines each page's template with the layout. The files are embedded, so an error
// is a bug.
func parseTemplates() map[string]*template.Template {
	layout := template.Must(template.New("layout.html").Funcs(template.FuncMap{
		"link": link, "count": count, "number": number, "ranges": Ranges, "shards": describeShards,
		"age": age, "utc": utc, "join": strings.Join, "owned": ownedUserShards, "delayCause": base.DescribeDelayCause,
		"printable":    Printable,
		"sentence":     sentence,
		"lacksHolders": func(s TaskSet) bool { return s.Held+s.Paused < s.Tasks },
		"ofCron":       func(job Text) bool { return strings.HasPrefix(string(job), cronPrefix) },
	}).ParseFS(files, "ui/layout.html", "ui/parts.html", "ui/loop-parts.html"))
	names, _ := fs.Glob(files, "ui/*.html") // The pattern is valid.
	all := map[string]*template.Template{}
	for _, name := range names {
		all[strings.TrimSuffix(path.Base(name), ".html")] = template.Must(template.Must(layout.Clone()).ParseFS(files, name))
	}
	return all
}

// link returns the relative address of a page or action with the given pairs of parameters.
func link(name string, pairs ...any) string {
	query := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		value := fmt.Sprint(pairs[i+1])
		switch v := pairs[i+1].(type) {
		case Text:
			value = string(v)
		case time.Time:
			value = v.Format(time.RFC3339Nano)
		case Seconds:
			value = v.Duration().String()
		}
		query.Set(fmt.Sprint(pairs[i]), value)
	}
	return name + "?" + query.Encode()
}

// age formats a duration with at most two units.
func age(s Seconds) string {
	const minute, hour, day = 60, 3600, 86400
	switch n := int(s); {
	case n < minute:
		return fmt.Sprintf("%ds", n)
	case n < hour:
		return fmt.Sprintf("%dm %ds", n/minute, n%minute)
	case n < day:
		return fmt.Sprintf("%dh %dm", n/hour, n%hour/minute)
	default:
		return fmt.Sprintf("%dd %dh", n/day, n%day/hour)
	}
}

func utc(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.DateTime)
}
