package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"io"
	"log/slog"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

// contentPolicy lets a page load only the handler's own files. See also fromHandler.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// Options configures [Handler]. A nil pointer selects the defaults.
type Options struct {
	// Authorize identifies the sender of each request; see [BearerTokens]. If it is nil, every
	// sender has [PermStatus] and nothing else.
	Authorize Authorizer
	// Audit receives one line for each change and each backup, whether it succeeded, failed or was
	// refused. The line has no values. Nil means slog.Default().
	Audit *slog.Logger
	// TrustedOrigins lists other origins from which browsers may send changes, such as
	// "https://ops.example.com".
	TrustedOrigins []string
	// NoGraphs leaves the graphs of the last hour out of the dashboard. The handler then does not
	// observe the node, which saves each call an allocation and two readings of the clock.
	NoGraphs bool
	// URL is the address at which a browser reaches this handler on this very node, such as
	// "https://app-1.internal/admin". The other nodes' pages link to it when they stop answering. The host
	// 0.0.0.0 or [::] stands for that of the node's address. Empty means that no page links to this node.
	URL string
}

type handler struct {
	node      *node.Node
	authorize Authorizer
	audit     *slog.Logger
	origins   *http.CrossOriginProtection
	routes    []route
	templates func() map[string]*template.Template // by file name

	health      cached[node.Health]
	lockSummary cached[LockSummary]
	loopSummary cached[[]Loop]
	poolSummary cached[Pools]
	kindSummary cached[[]EntityKind]
	taskSummary cached[[]TaskSet]
	keyScans    keyScans
	survey      cached[Readiness]
	changes     changeLog
	activity    *activity // nil with Options.NoGraphs
}

// Handler returns a handler that serves the API at PREFIX/v1/ and the dashboard at PREFIX/. It works
// under any prefix, with or without http.StripPrefix, because only the last two segments of a path
// select the route. So restrict access with [Options.Authorize], not by path.
//
// Handler panics if n is nil, or if a trusted origin or the URL is malformed.
func Handler(n *node.Node, o *Options) http.Handler {
	if n == nil {
		panic("admin.Handler: the node is nil")
	}
	o = cmp.Or(o, &Options{})
	h := &handler{node: n, authorize: o.Authorize, audit: o.Audit, origins: http.NewCrossOriginProtection(), routes: routes()}
	h.templates = sync.OnceValue(parseTemplates)
	h.health.maxAge, h.lockSummary.maxAge = time.Second, 10*time.Second
	h.survey.maxAge = time.Second
	h.loopSummary.maxAge = 10 * time.Second
	h.poolSummary.maxAge = 10 * time.Second
	h.taskSummary.maxAge = 10 * time.Second
	h.kindSummary.maxAge = 10 * time.Second
	for _, origin := range o.TrustedOrigins {
		if err := h.origins.AddTrustedOrigin(origin); err != nil {
			panic(fmt.Sprintf("admin.Handler: Options.TrustedOrigins: %v", err))
		}
	}
	announceURL(n, o.URL)
	if !o.NoGraphs {
		h.activity = &activity{}
		// A handler has no Close, so it observes the node for as long as it is reachable.
		runtime.AddCleanup(h, func(remove func()) { remove() }, n.AddObserver(h.activity.observer()))
	}
	return h
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "same-origin")
	header.Set("Content-Security-Policy", contentPolicy)
	if r.Method == http.MethodGet {
		r = r.WithContext(context.WithValue(base.InBackground(r.Context()), ownRead{}, true))
	}

	c := &call{handler: h, w: w, r: r, token: tokenBesidePassword(r)}
	segments := strings.Split("/"+r.URL.Path, "/")
	section, name := segments[len(segments)-2], segments[len(segments)-1]
	switch {
	case name == "ui":
		c.redirect("ui/" + homePage)
	case section == "v1" && name != "":
		c.serveAPI(name)
	case section == "ui" && name != "":
		c.serveDashboard(name)
	case name == "":
		c.redirect(pathToDashboard(r, section) + homePage)
	default:
		c.writeError(fmt.Errorf("%w: %s", errNoRoute, quote(r.URL.Path)))
	}
	if c.broken {
		panic(http.ErrAbortHandler) // The server breaks the connection, so the client sees a failure.
	}
}

func (c *call) serveAPI(name string) {
	rt, err := c.findRoute(c.r.Method, name)
	if err != nil {
		c.writeError(err)
		return
	}
	answer, err := c.run(rt, c.readBody)
	switch {
	case c.streaming:
	case err != nil:
		c.writeError(err)
	default:
		c.writeJSON(http.StatusOK, outcomeOK, answer)
	}
}

func (c *call) findRoute(method, name string) (route, error) {
	var methods []string
	for _, rt := range c.routes {
		if rt.name == name && rt.method == method {
			return rt, nil
		}
		if rt.name == name {
			methods = append(methods, rt.method)
		}
	}
	if len(methods) == 0 {
		return route{}, fmt.Errorf("%w: %s; the node may run an older release", errNoRoute, quote(name))
	}
	c.w.Header().Set("Allow", strings.Join(methods, ", "))
	return route{}, fmt.Errorf("%w: use %s", errMethod, strings.Join(methods, " or "))
}

// run checks, executes and audits a call. It is the only way in which the API and the dashboard
// change anything.
func (c *call) run(rt route, readBody func() ([]byte, error)) (answer any, err error) {
	if rt.method != http.MethodGet {
		defer func() { c.record(rt, err) }()
	}
	if err := c.checkOrigin(); err != nil {
		return nil, err
	}
	if err := c.admit(rt.permission); err != nil {
		return nil, err
	}
	if err := c.parseQuery(rt.params); err != nil {
		return nil, err
	}
	if c.uploadsBackup() {
		return rt.serve(c)
	}
	c.body, err = readBody()
	if err != nil {
		return nil, err
	}
	if len(c.body) > 0 && !rt.hasBody {
		return nil, fmt.Errorf("%w: this route takes no body: put the parameters in the query", node.ErrInvalid)
	}
	return rt.serve(c)
}

func (c *call) checkOrigin() error {
	if err := c.origins.Check(c.r); err != nil {
		return fmt.Errorf("%w: %w", ErrForbidden, err)
	}
	return nil
}

func (c *call) readBody() ([]byte, error) { return c.readAtMost(fsm.MaxValue) }

func (c *call) readAtMost(limit int64) ([]byte, error) {
	if c.r.Body == nil {
		return nil, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(c.w, c.r.Body, limit))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, fmt.Errorf("%w: the body has more than %d bytes", node.ErrTooLarge, limit)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: read the body: %w", node.ErrInvalid, err)
	}
	return body, nil
}

func (c *call) writeError(err error) {
	e := c.discloseError(err)
	if e.Status == http.StatusUnauthorized {
		c.w.Header().Set("WWW-Authenticate", `Bearer realm="oarlock"`)
	}
	c.writeJSON(e.Status, e.Code, errorBody{e})
}

func (c *call) writeJSON(status int, outcome string, v any) {
	b, err := marshal(v)
	if err != nil {
		c.writeError(err)
		return
	}
	c.w.Header().Set("Content-Type", "application/json")
	c.w.Header().Set(outcomeHeader, outcome)
	c.w.WriteHeader(status)
	_, _ = c.w.Write(append(b, '\n')) // An error means that the client is gone.
}
