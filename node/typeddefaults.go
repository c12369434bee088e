package node

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// DecodeWithDefaults returns a function for [Typed.Decode] that decodes JSON, and takes each field that the
// record lacks from defaults. A release can thus add a field whose default is not zero:
//
//	limits := node.Typed[Limits]{Shard: s, Decode: node.DecodeWithDefaults(defaults)}
//
// A nested struct gets its defaults too. A stored map or slice replaces its default as a whole, so its
// elements need an UnmarshalJSON method for their defaults. Do not tag a field that has a default with
// omitempty or omitzero, because a written zero would read as the default.
//
// Nothing is decoded while there is no record. Pass the defaults to [Typed.Live] too, and start from them
// if [Typed.Update] finds no record.
//
// The defaults are copied through JSON, so results share no memory, and fields that JSON omits stay zero.
// If JSON cannot encode the defaults, the function returns that error.
func DecodeWithDefaults[T any](defaults T) func([]byte) (T, error) {
	encoded, encodeErr := json.Marshal(&defaults)
	return func(b []byte) (T, error) {
		var stored, merged T
		if encodeErr != nil {
			return merged, fmt.Errorf("encode the defaults: %w", encodeErr)
		}
		if err := decodeJSON(b, &stored); err != nil {
			return merged, err
		}
		if err := json.Unmarshal(encoded, &merged); err != nil {
			return merged, fmt.Errorf("decode the defaults: %w", err)
		}
		clearCollections(reflect.ValueOf(&merged), reflect.ValueOf(&stored))
		err := decodeJSON(b, &merged)
		return merged, err
	}
}

// clearCollections clears each map and slice in v that is not nil in stored. JSON would otherwise merge
// the entries, so that an entry of the defaults could never be removed.
func clearCollections(v, stored reflect.Value) {
	switch v.Kind() {
	case reflect.Map, reflect.Slice:
		if !stored.IsNil() && v.CanSet() {
			v.SetZero()
		}
	case reflect.Pointer:
		if !v.IsNil() && !stored.IsNil() {
			clearCollections(v.Elem(), stored.Elem())
		}
	case reflect.Array:
		for i := range v.Len() {
			clearCollections(v.Index(i), stored.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() || field.Anonymous {
				clearCollections(v.Field(i), stored.Field(i))
			}
		}
	}
}
