package discovery

import (
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

const labelPrefix = "__meta_oarlock_"

// A targetGroup is one element of an http_sd answer. Each instance has a group of its own, because
// its labels differ from those of the others.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

func (h *handler) prometheus(r *http.Request, query url.Values) (any, error) {
	names := slices.Compact(slices.Sorted(slices.Values(query["service"])))
	tags, err := parseTags(query)
	for _, name := range names {
		err = errors.Join(err, validateName("service", name))
	}
	if err != nil {
		return nil, err
	}

	tables := map[string]*table{}
	if len(names) == 0 {
		tables, err = h.readAll(r.Context(), tags)
		if err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		if _, err := read(r.Context(), h.node.Shard(name), servicePrefix(name), tags, tables); err != nil {
			return nil, err
		}
	}

	groups := []targetGroup{}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		for _, instance := range tables[name].instances() {
			groups = append(groups, targetGroup{Targets: []string{instance.Addr}, Labels: labels(instance)})
		}
	}
	return groups, nil
}

func labels(i Instance) map[string]string {
	labels := map[string]string{
		labelPrefix + "service": i.Name,
		labelPrefix + "node":    i.Node,
		labelPrefix + "node_id": i.NodeID,
		labelPrefix + "zone":    i.Zone,
		labelPrefix + "weight":  strconv.Itoa(i.Weight),
	}
	// Sorting gives a stable result when two keys map to the same label.
	for _, key := range slices.Sorted(maps.Keys(i.Tags)) {
		labels[labelPrefix+"tag_"+strings.Map(labelRune, key)] = i.Tags[key]
	}
	return labels
}

// labelRune replaces a character that Prometheus does not allow in label names.
func labelRune(r rune) rune {
	letter := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
	digit := '0' <= r && r <= '9'
	if letter || digit {
		return r
	}
	return '_'
}
