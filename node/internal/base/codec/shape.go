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
	hasStruct    bool
	dropped      []string // the fields that JSON omits without being told to
}

// shapes caches the *shape of each reflect.Type. It is shared by the process, as types are.
var shapes sync.Map

// WarnOfDropped logs the fields of T that JSON omits without being told to. what says which value has
// the type.
func WarnOfDropped[T any](c Codec, log hclog.Logger, what string) {
	t := reflect.TypeFor[T]()
	if dropped := shapeOf(t).dropped; c == nil && len(dropped) > 0 {
		log.Warn("JSON drops unexported and ambiguous fields, and those beside an embedded type with its own encoding: "+
			"export or rename them, give the embedded field a name, or tag them with `json:\"-\"` if they need not be kept",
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
	t = indirect(t)
	if seen[t] {
		return
	}
	seen[t] = true
	s.addBypassed(t, path)
	if has[json.Marshaler](t) || has[encoding.TextMarshaler](t) {
		defer func(earlier []string) { s.dropped = earlier }(s.dropped) // The type decides what it keeps.
	}
	switch t.Kind() {
	case reflect.Interface:
		s.hasInterface = true
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		s.add(t.Elem(), path, seen)
	case reflect.Struct:
		s.hasStruct = true
		for f := range t.Fields() {
			inner := indirect(f.Type)
			switch {
			case isExpendable(f):
			case isVisible(f):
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

// addBypassed adds the fields that are lost because the method of an embedded field encodes or decodes the
// whole struct.
func (s *shape) addBypassed(t reflect.Type, path string) {
	embedded, ok := codingField(t)
	if !ok {
		return
	}
	for f := range t.Fields() {
		if f.Name != embedded.Name && !isExpendable(f) {
			s.dropped = append(s.dropped, path+f.Name)
		}
	}
	inner := indirect(embedded.Type)
	if !strings.Contains("."+path, "."+embedded.Name+".") { // A type can embed a pointer to itself.
		s.addBypassed(inner, path+embedded.Name+".")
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

// isVisible reports whether JSON can reach a field, or the fields in it.
func isVisible(f reflect.StructField) bool {
	return f.IsExported() || f.Anonymous && indirect(f.Type).Kind() == reflect.Struct
}

// isExpendable reports whether nobody expects a field to be kept.
func isExpendable(f reflect.StructField) bool {
	return f.Tag.Get("json") == "-" || f.Name == "_" || f.Type.Size() == 0 || indirect(f.Type).PkgPath() == "sync"
}

func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
