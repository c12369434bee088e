package discovery

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	defaultWait = 30 * time.Second
	maxWait     = 10 * time.Minute
)

// Handler serves lookups for processes that are not members of the cluster:
//
//	GET /services         the names of all services that have instances
//	GET /services/{name}  the instances of a service, and a revision
//	GET /prometheus       all instances in the format of Prometheus's http_sd
//
// With ?revision=N, a lookup of one service first waits until the service changes after that
// revision, for at most ?wait=30s. Any node accepts the revisions of any other. ?tag=key=value
// filters instances, and ?service=name limits /prometheus; both may be repeated. A revision can
// exceed 2^53, so the answer also has it as the string "revision_str".
//
// Every answer is a linearizable read. Without a quorum the status is 503, so an empty list always
// means that no instance is registered. The handler has no access control. It panics if n is nil.
//
// # Answers
//
//	{"services": ["orders"]}
//
//	{"revision": 7, "revision_str": "7", "instances": [
//	  {"name": "orders", "addr": "10.0.0.5:8080", "tags": {"version": "2"}, "weight": 1,
//	   "node": "app-1", "node_id": "5f0c2b1e-8d3a-4c57-9b21-6e4f7a9d0c13", "zone": "east"}]}
//
// An error has the form {"error": "..."}. A bad or unknown parameter gets status 400.
//
// A long poll may wait for at most 10 minutes, and the server's WriteTimeout must exceed the wait
// plus Config.RequestTimeout. The answer is always the whole list, which may equal the last list.
// Pause between polls of a large service that changes often.
//
// # Prometheus
//
// Each target has the labels __meta_oarlock_service, _node, _node_id, _zone, _weight and _tag_KEY,
// all with the same prefix. In a key, characters other than ASCII letters and digits become
// underscores. Without ?service, the answer needs a quorum in every shard. Prometheus keeps its
// targets while the status is 503. An instance that fails its health check is no target, so alert on
// the number of targets as well as on "up".
func Handler(n *node.Node) http.Handler {
	if n == nil {
		panic("discovery: Handler needs a node")
	}
	h := &handler{node: n}
	mux := http.NewServeMux()
	mux.Handle("GET /services", serveJSON(h.services))
	mux.Handle("GET /services/{name}", serveJSON(h.service, "revision", "wait", "tag"))
	mux.Handle("GET /prometheus", serveJSON(h.prometheus, "service", "tag"))
	return mux
}

type handler struct{ node *node.Node }

func (h *handler) services(r *http.Request, _ url.Values) (any, error) {
	tables, err := h.readAll(r.Context(), nil)
	if err != nil {
		return nil, err
	}
	names := slices.AppendSeq([]string{}, maps.Keys(tables))
	slices.Sort(names)
	return struct {
		Services []string `json:"services"`
	}{names}, nil
}

func (h *handler) service(r *http.Request, query url.Values) (any, error) {
	name := r.PathValue("name")
	tags, tagsErr := parseTags(query)
	after, wait, pollErr := parsePoll(query)
	if err := errors.Join(validateName("name", name), tagsErr, pollErr); err != nil {
		return nil, err
	}
	if wait > 0 {
		h.awaitChange(r.Context(), name, after, wait)
	}
	tables := map[string]*table{name: newTable(tags)}
	revision, err := read(r.Context(), h.node.Shard(name), servicePrefix(name), tags, tables)
	if err != nil {
		return nil, err
	}
	return struct {
		Revision    node.Revision `json:"revision"`
		RevisionStr node.Revision `json:"revision_str,string"`
		Instances   []Instance    `json:"instances"`
	}{revision, revision, tables[name].instances()}, nil
}

// awaitChange returns when a record of the service changes after the given revision, or after wait.
// An error also ends the wait. If the revision is compacted or lies in the future, the client needs
// the current list; and other errors show up in the read that follows.
func (h *handler) awaitChange(ctx context.Context, name string, after node.Revision, wait time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	changes := h.node.Shard(name).Watch(ctx, servicePrefix(name), &node.WatchOptions{From: after + 1})
	for range changes { //nolint:errcheck // the read that follows reports errors
		return
	}
}

// readAll reads the services of every shard. It fails if any shard does not answer.
func (h *handler) readAll(ctx context.Context, tags map[string]string) (map[string]*table, error) {
	shards := slices.Collect(h.node.Shards())
	if len(shards) == 0 {
		return nil, fmt.Errorf("%w: the node has not joined a cluster", node.ErrNoQuorum)
	}
	listings, errs := syncx.TryMap(shards, func(s *node.Shard) (*node.Listing, error) { return s.List(ctx, keyPrefix, nil) })
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	tables := map[string]*table{}
	for _, listing := range listings {
		if err := addListed(listing, tags, tables); err != nil {
			return nil, err
		}
	}
	return tables, nil
}

// read adds the registrations under a prefix to the tables of their services.
func read(ctx context.Context, shard *node.Shard, prefix string, tags map[string]string, tables map[string]*table) (node.Revision, error) {
	listing, err := shard.List(ctx, prefix, nil)
	if err != nil {
		return 0, err
	}
	return listing.Revision, addListed(listing, tags, tables)
}

func addListed(listing *node.Listing, tags map[string]string, tables map[string]*table) error {
	for record, err := range listing.All() {
		if err != nil {
			return err
		}
		name, _, _ := strings.Cut(strings.TrimPrefix(record.Key, keyPrefix), "/")
		t := tables[name]
		if t == nil {
			t = newTable(tags)
		}
		t.put(record)
		if len(t.byKey) > 0 {
			tables[name] = t
		}
	}
	return nil
}

// serveJSON adapts a route that accepts the given query parameters. Other parameters are refused,
// because a misspelled filter would silently select too much.
func serveJSON(route func(*http.Request, url.Values) (any, error), params ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer any
		query, err := parseQuery(r.URL.RawQuery, params)
		if err == nil {
			answer, err = route(r, query)
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		if err != nil {
			answer = map[string]string{"error": err.Error()}
			if errors.Is(err, node.ErrInvalid) {
				w.WriteHeader(http.StatusBadRequest)
			} else {
				w.Header().Set("Retry-After", "1")
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}
		_ = json.NewEncoder(w).Encode(answer) // It fails only if the client has gone.
	})
}

func parseQuery(raw string, params []string) (url.Values, error) {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return nil, invalid("query", quote(raw), err.Error())
	}
	for name := range query {
		if !slices.Contains(params, name) {
			return nil, invalid("parameter", quote(name), fmt.Sprintf("this route accepts %q", params))
		}
	}
	return query, nil
}

func parseTags(query url.Values) (map[string]string, error) {
	tags := map[string]string{}
	for _, tag := range query["tag"] {
		key, value, ok := strings.Cut(tag, "=")
		if _, repeated := tags[key]; !ok || repeated {
			return nil, invalid("tag", quote(tag), "give key=value, and each key once")
		}
		tags[key] = value
	}
	return tags, validateTags("tag", tags)
}

// parsePoll returns a zero wait if the request is no long poll.
func parsePoll(query url.Values) (after node.Revision, wait time.Duration, err error) {
	for _, name := range []string{"revision", "wait"} {
		if values := slices.Compact(slices.Clone(query[name])); len(values) > 1 {
			return 0, 0, invalid(name, quote(strings.Join(values, ", ")), "give one value")
		}
	}
	wait = defaultWait
	if query.Has("wait") {
		wait, err = time.ParseDuration(query.Get("wait"))
		if err != nil || wait < 0 || wait > maxWait {
			return 0, 0, invalid("wait", quote(query.Get("wait")), "give a duration from 0s to 10m")
		}
	}
	if !query.Has("revision") {
		return 0, 0, nil
	}
	revision, err := strconv.ParseUint(query.Get("revision"), 10, 64)
	if err != nil || revision == math.MaxUint64 { // No revision can follow the largest.
		return 0, 0, invalid("revision", quote(query.Get("revision")), "give the revision_str of an earlier answer")
	}
	return node.Revision(revision), wait, nil
}
