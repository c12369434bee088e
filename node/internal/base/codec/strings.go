package codec

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"reflect"
	"unicode/utf8"
)

// CheckStrings returns an error if v has text that is not valid UTF-8, which json.Marshal(v) has replaced
// with U+FFFD in data. Only the value can tell that from a true U+FFFD.
func CheckStrings[T any](v T, data []byte) error {
	if hasReplacement(data) && (textSearch{seen: map[visit]bool{}}).finds(reflect.ValueOf(v)) {
		return errors.New("JSON would alter a string that is not valid UTF-8: use []byte")
	}
	return nil
}

// hasReplacement reports whether a JSON text may decode to U+FFFD, however the encoder has spelled it.
func hasReplacement(data []byte) bool {
	for rest := range bytes.SplitSeq(data, []byte(`\u`)) {
		if len(rest) >= 4 && bytes.EqualFold(rest[:4], []byte("fffd")) {
			return true
		}
	}
	return !utf8.Valid(data) || bytes.Contains(data, []byte("\ufffd"))
}

// A textSearch looks for invalid text in the parts of a value that JSON encodes.
type textSearch struct {
	opaque bool // a MarshalJSON method encodes the value, and may use any part of it
	seen   map[visit]bool
}

// A visit identifies a pointer, a map or a slice. Those can form cycles in an opaque value.
type visit struct {
	t       reflect.Type
	address uintptr
	length  int
}

func (s textSearch) finds(v reflect.Value) bool {
	if s.skips(v) {
		return false
	}
	if s.opaque || v.Kind() == reflect.Interface || !v.CanInterface() {
		return s.findsInside(v)
	}
	receiver := v
	if v.CanAddr() && v.Kind() != reflect.Pointer {
		receiver = v.Addr()
	}
	switch m := receiver.Interface().(type) { // The encoder has already called these methods with success.
	case json.RawMessage, *json.RawMessage:
		return false
	case json.Marshaler:
		data, _ := m.MarshalJSON()
		s.opaque = true
		return hasReplacement(data) && s.findsInside(v)
	case encoding.TextMarshaler:
		text, _ := m.MarshalText()
		return !utf8.Valid(text)
	}
	return s.findsInside(v)
}

// skips reports whether v is nil or has been searched.
func (s textSearch) skips(v reflect.Value) bool {
	if k := v.Kind(); k != reflect.Pointer && k != reflect.Map && k != reflect.Slice {
		return !v.IsValid()
	}
	at := visit{t: v.Type(), address: v.Pointer()}
	if v.Kind() == reflect.Slice {
		at.length = v.Len()
	}
	seen := s.seen[at]
	s.seen[at] = true
	return seen || v.IsNil()
}

func (s textSearch) findsInside(v reflect.Value) (found bool) {
	switch v.Kind() {
	case reflect.String:
		return !utf8.ValidString(v.String())
	case reflect.Pointer, reflect.Interface:
		return s.finds(v.Elem())
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice && v.Type().Elem() == reflect.TypeFor[byte]() {
			return s.opaque && !utf8.Valid(v.Bytes())
		}
		for i := range v.Len() {
			found = found || s.finds(v.Index(i))
		}
	case reflect.Map:
		for key, value := range v.Seq2() { // The encoder may ignore the methods of a key that is a string.
			found = found || key.Kind() == reflect.String && s.findsInside(key)
			found = found || s.finds(key) || s.finds(value)
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			omitted := f.Tag.Get("json") == "-" || !isVisible(f) || value.IsZero()
			mayBeEncoded := s.opaque || !omitted
			found = found || mayBeEncoded && s.finds(value)
		}
	}
	return found
}
