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
	registrations []*registration // oldest first
	instance      *Instance       // of the newest registration; nil if the table's filter hides it

	inFlight   int       // calls that were picked and are not done
	avoidUntil time.Time // set after a failure to connect
}

// A table holds the registrations of one service, merged by address.
type table struct {
	tags    map[string]string // instances without these tags are hidden
	byKey   map[string]*endpoint
	byAddr  map[string]*endpoint
	visible []*endpoint // the endpoints that have an instance, sorted by address
}

func newTable(tags map[string]string) *table {
	return &table{tags: tags, byKey: map[string]*endpoint{}, byAddr: map[string]*endpoint{}}
}

// put adds or replaces a record, and reports whether that changed the visible instances.
func (t *table) put(r node.Record) (changed bool) {
	changed = t.delete(r.Key)
	reg := decode(r)
	if reg == nil {
		return changed
	}
	e := t.byAddr[reg.Addr]
	if e == nil {
		e = &endpoint{addr: reg.Addr}
	}
	t.byKey[r.Key], t.byAddr[e.addr] = e, e
	at := len(e.registrations)
	for at > 0 && e.registrations[at-1].created > reg.created { // Listings come in key order.
		at--
	}
	e.registrations = slices.Insert(e.registrations, at, reg)
	e.avoidUntil = time.Time{} // The instance has restarted or recovered.
	return t.refresh(e) || changed
}

// delete removes a record, and reports whether that changed the visible instances.
func (t *table) delete(key string) (changed bool) {
	e := t.byKey[key]
	if e == nil {
		return false
	}
	delete(t.byKey, key)
	e.registrations = slices.DeleteFunc(e.registrations, func(r *registration) bool { return r.key == key })
	if len(e.registrations) == 0 {
		delete(t.byAddr, e.addr)
	}
	return t.refresh(e)
}

// refresh derives an endpoint's instance from its registrations, and reports whether it changed.
func (t *table) refresh(e *endpoint) (changed bool) {
	before := e.instance
	e.instance = nil
	if n := len(e.registrations); n > 0 && e.registrations[n-1].matches(t.tags) {
		e.instance = &e.registrations[n-1].Instance
	}
	i, wasVisible := slices.BinarySearchFunc(t.visible, e.addr, func(e *endpoint, addr string) int {
		return strings.Compare(e.addr, addr)
	})
	if e.instance != nil && !wasVisible {
		t.visible = slices.Insert(t.visible, i, e)
	} else if e.instance == nil && wasVisible {
		t.visible = slices.Delete(t.visible, i, i+1)
	}
	return !reflect.DeepEqual(before, e.instance)
}

// instances returns the visible instances, sorted by address. The result is not nil.
func (t *table) instances() []Instance {
	instances := make([]Instance, len(t.visible))
	for i, e := range t.visible {
		instances[i] = *e.instance
	}
	return instances
}
