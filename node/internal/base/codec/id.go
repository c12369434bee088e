package codec

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// An idField is the field that identifies a struct.
type idField struct {
	name string // in JSON
	typ  reflect.Type
}

// findID returns the field of the struct t that is called ID in JSON, or else in Go. It returns nil if there is none.
func findID(t reflect.Type, fields []field) *idField {
	i := slices.IndexFunc(fields, func(f field) bool { return strings.EqualFold(f.name, "ID") })
	if i < 0 {
		i = slices.IndexFunc(fields, func(f field) bool { return t.FieldByIndex(f.index).Name == "ID" })
	}
	if i < 0 {
		return nil
	}
	return &idField{name: fields[i].name, typ: t.FieldByIndex(fields[i].index).Type}
}

// idOf returns the encoded ID of an object, or "" if that is missing or zero. The field is nil if it is unknown.
func idOf(data json.RawMessage, field *idField) string {
	members, name := membersOf(data), "ID"
	if field != nil {
		name = field.name
	}
	name, _ = findName(members, name)
	id := members[name]
	if slices.Contains([]string{"", "null", "0", `""`}, string(id)) {
		return ""
	}
	if field == nil {
		if id[0] == '{' || id[0] == '[' { // This may be an entry of a map.
			return ""
		}
		return string(id)
	}
	// Other types have other zeros, such as a UUID or a number with the tag option "string".
	decoded := reflect.New(field.typ)
	isDecoded := json.Unmarshal(id, decoded.Interface()) == nil
	if (isDecoded || string(id) == `"0"`) && decoded.Elem().IsZero() {
		return ""
	}
	return string(id)
}
