package codec

import (
	"encoding"
	"encoding/json"
	"reflect"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"
)

// A shape says what JSON does to the values of a type.
type shape struct {
	hasInterface bool
	dropped      []string // the fields that JSON omits without being told to
}

// shapes caches the *shape of each reflect.Type. It is shared by the process, as types are.
var shapes sync.Map

// WarnOfDropped logs the fields of T that JSON omits because they are unexported or ambiguous. what says which
// value has the type.
func WarnOfDropped[T any](c Codec, log hclog.Logger, what string) {
	t := reflect.TypeFor[T]()
	if dropped := shapeOf(t).dropped; c == nil && len(dropped) > 0 {
		log.Warn("JSON drops unexported and ambiguous fields: export or rename them, or tag them with `json:\"-\"` if they need not be kept",
			"value", what, "type", t.String(), "fields", strings.Join(dropped, ", "))
	}
}

func shapeOf(t reflect.Type) *shape {
	if s, ok := shapes.Load(t); ok {
		return s.(*shape)
	}
	s := &shape{}
	s.add(t, "", map[reflect.Type]bool{})
	shapes.Store(t, s)
	return s
}

func (s *shape) add(t reflect.Type, path string, seen map[reflect.Type]bool) {
	p := reflect.PointerTo(t)
	if seen[t] {
		return
	}
	if p.Implements(reflect.TypeFor[json.Marshaler]()) || p.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		defer func(earlier []string) { s.dropped = earlier }(s.dropped) // The type decides what it keeps.
	}
	switch seen[t] = true; t.Kind() {
	case reflect.Interface:
		s.hasInterface = true
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		s.add(t.Elem(), path, seen)
	case reflect.Struct:
		for f := range t.Fields() {
			inner := f.Type
			if inner.Kind() == reflect.Pointer {
				inner = inner.Elem()
			}
			switch {
			case f.Tag.Get("json") == "-" || f.Name == "_" || f.Type.Size() == 0 || inner.PkgPath() == "sync":
			case f.IsExported() || f.Anonymous && inner.Kind() == reflect.Struct:
				s.add(f.Type, path+f.Name+".", seen)
				if f.Anonymous && inner.Kind() == reflect.Struct && f.Tag.Get("json") == "" {
					s.addAmbiguous(t, inner, path+f.Name+".")
				}
			default:
				s.dropped = append(s.dropped, path+f.Name)
			}
		}
	}
}

// addAmbiguous adds the fields of an embedded struct whose names another embedded struct has too.
func (s *shape) addAmbiguous(outer, embedded reflect.Type, path string) {
	for f := range embedded.Fields() {
		if _, unique := outer.FieldByName(f.Name); !unique && f.IsExported() && f.Tag.Get("json") == "" {
			s.dropped = append(s.dropped, path+f.Name)
		}
	}
}
