package codec

import (
	"cmp"
	"encoding"
	"encoding/json"
	"iter"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
)

// children yields the fields, entries or elements of v, which is dereferenced, by their names in JSON. It
// yields nothing for a type with its own encoding, whose parts may have any names and places.
func children(v reflect.Value) iter.Seq2[string, reflect.Value] {
	return func(yield func(string, reflect.Value) bool) {
		switch {
		case !isComposite(v) || layoutOf(v.Type()).encodesItself:
		case v.Kind() == reflect.Struct:
			for _, f := range layoutOf(v.Type()).fields {
				field, _ := v.FieldByIndexErr(f.index) // The fields of a nil embedded pointer have no values.
				if !yield(f.name, field) {
					return
				}
			}
		case !isComposite(reflect.Zero(v.Type().Elem())): // Numbers and strings have no fields.
		case v.Kind() == reflect.Map:
			for key, value := range v.Seq2() {
				if !yield(keyName(key), value) {
					return
				}
			}
		default:
			for i := range v.Len() {
				if !yield(strconv.Itoa(i), v.Index(i)) {
					return
				}
			}
		}
	}
}

// keyName returns the name that JSON gives to the key of a map.
func keyName(key reflect.Value) string {
	switch marshaler, ok := key.Interface().(encoding.TextMarshaler); {
	case key.Kind() == reflect.String:
		return key.String()
	case ok:
		text, _ := marshaler.MarshalText() // The encoder has already called it with success.
		return string(text)
	case key.CanInt():
		return strconv.FormatInt(key.Int(), 10)
	}
	return strconv.FormatUint(key.Uint(), 10)
}

// isErased reports whether v is a struct that drops a stored field on purpose, by a field of that name with the
// tag json:"-". The comparison ignores case and punctuation, so that OldName can stand for "old_name".
func isErased(v reflect.Value, name string) bool {
	return v.Kind() == reflect.Struct && slices.Contains(layoutOf(v.Type()).erased, simplify(name))
}

func simplify(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// A layout says where JSON finds the parts of a type.
type layout struct {
	encodesItself bool
	fields        []field  // in the order of their declaration
	erased        []string // see isErased
	id            *idField // nil unless the type is a struct with an ID
}

type field struct {
	name  string
	index []int // for reflect.Value.FieldByIndex
}

// layouts caches the *layout of each reflect.Type. It is shared by the process, as types are.
var layouts sync.Map

func layoutOf(t reflect.Type) *layout {
	if l, ok := layouts.Load(t); ok {
		return l.(*layout)
	}
	l := &layout{encodesItself: has[json.Marshaler](t) || has[encoding.TextMarshaler](t)}
	if t.Kind() == reflect.Struct {
		l.add(t, nil, []reflect.Type{t})
		l.id = findID(t, l.fields)
	}
	layouts.Store(t, l)
	return l
}

// add adds the fields of a struct, which is embedded at index through the types in outer.
func (l *layout) add(t reflect.Type, index []int, outer []reflect.Type) {
	for f := range t.Fields() {
		tag, inner, at := f.Tag.Get("json"), indirect(f.Type), slices.Concat(index, f.Index)
		name, _, _ := strings.Cut(tag, ",")
		switch {
		case !isVisible(f):
		case tag == "-":
			l.erased = append(l.erased, simplify(f.Name))
		case !f.Anonymous || name != "" || inner.Kind() != reflect.Struct:
			l.addField(field{name: cmp.Or(name, f.Name), index: at})
		case !slices.Contains(outer, inner): // A type can embed a pointer to itself.
			l.add(inner, at, append(outer, inner))
		}
	}
}

// addField adds f, unless a field that is embedded less deeply hides it.
func (l *layout) addField(f field) {
	switch i := slices.IndexFunc(l.fields, func(other field) bool { return other.name == f.name }); {
	case i < 0:
		l.fields = append(l.fields, f)
	case len(f.index) < len(l.fields[i].index):
		l.fields[i] = f
	}
}

// dereference follows pointers and interfaces. It returns the zero Value for nil.
func dereference(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return v
}

func isList(v reflect.Value) bool { return v.Kind() == reflect.Slice || v.Kind() == reflect.Array }

// isComposite reports whether v can contain other values.
func isComposite(v reflect.Value) bool {
	return slices.Contains([]reflect.Kind{reflect.Struct, reflect.Map, reflect.Slice, reflect.Array, reflect.Pointer, reflect.Interface}, v.Kind())
}
