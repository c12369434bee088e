package discovery

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
)

// An endpoint is one address of a service. It outlives the change from one registration to the
// next, and so does its count of calls.
type endpoint struct {
	addr          string
	registrations []*registration // oldest first; never empty while the endpoint is in a table

	inFlight   int       // calls that were picked and are not done
	avoidUntil time.Time // set after a failure to connect
}

func (e *endpoint) instance() *Instance { return &e.registrations[len(e.registrations)-1].Instance }

// A table holds the registrations of one service, merged by address.
type table struct {
	tags      map[string]string // instances without these tags are hidden
	endpoints []*endpoint       // sorted by address
	byKey     map[string]*endpoint
}

func newTable(tags map[string]string) *table {
	return &table{tags: tags, byKey: map[string]*endpoint{}}
}

// put adds or replaces a record, and reports whether that changed the visible instances.
func (t *table) put(r node.Record) (changed bool) {
	changed = t.delete(r.Key)
	reg := decode(r)
	if reg == nil {
		return changed
	}
	i, found := t.search(reg.Addr)
	if !found {
		t.endpoints = slices.Insert(t.endpoints, i, &endpoint{addr: reg.Addr})
	}
	e := t.endpoints[i]
	before := t.visible(e)
	at := len(e.registrations)
	for at > 0 && e.registrations[at-1].created > reg.created { // Listings come in key order.
		at--
	}
	e.registrations = slices.Insert(e.registrations, at, reg)
	e.avoidUntil = time.Time{} // The instance has restarted or recovered.
	t.byKey[r.Key] = e
	return changed || !reflect.DeepEqual(before, t.visible(e))
}

// delete removes a record, and reports whether that changed the visible instances.
func (t *table) delete(key string) (changed bool) {
	e := t.byKey[key]
	if e == nil {
		return false
	}
	delete(t.byKey, key)
	before := t.visible(e)
	e.registrations = slices.DeleteFunc(e.registrations, func(r *registration) bool { return r.key == key })
	if len(e.registrations) == 0 {
		i, _ := t.search(e.addr)
		t.endpoints = slices.Delete(t.endpoints, i, i+1)
	}
	return !reflect.DeepEqual(before, t.visible(e))
}

// instances returns the visible instances, sorted by address. The result is not nil.
func (t *table) instances() []Instance {
	instances := []Instance{}
	if len(t.tags) == 0 {
		instances = slices.Grow(instances, len(t.endpoints))
	}
	for _, e := range t.endpoints {
		if i := t.visible(e); i != nil {
			instances = append(instances, *i)
		}
	}
	return instances
}

// visible returns the endpoint's instance, or nil if there is none or the filter hides it.
func (t *table) visible(e *endpoint) *Instance {
	if len(e.registrations) == 0 || !e.instance().matches(t.tags) {
		return nil
	}
	return e.instance()
}

func (t *table) search(addr string) (int, bool) {
	return slices.BinarySearchFunc(t.endpoints, addr, func(e *endpoint, addr string) int {
		return strings.Compare(e.addr, addr)
	})
}
