// Package jsonfields reads and rewrites a JSON object without dropping the top-level fields that
// the Go struct does not have. An older binary can then update a file that a newer one wrote.
package jsonfields

import "encoding/json"

// Unknown holds the top-level fields of an object that its struct does not have.
type Unknown map[string]json.RawMessage

// Unmarshal decodes the object b into the struct that v points to and returns the other fields.
func Unmarshal(b []byte, v any) (Unknown, error) {
	if err := json.Unmarshal(b, v); err != nil {
		return nil, err
	}
	var unknown Unknown
	if err := json.Unmarshal(b, &unknown); err != nil {
		return nil, err
	}
	known, err := fields(v)
	for name := range known {
		delete(unknown, name)
	}
	return unknown, err
}

// MarshalIndent encodes v together with the unknown fields. The fields of v take precedence.
func MarshalIndent(v any, unknown Unknown) ([]byte, error) {
	if len(unknown) == 0 {
		return json.MarshalIndent(v, "", "  ")
	}
	all, err := fields(v)
	if err != nil {
		return nil, err
	}
	for name, value := range unknown {
		if _, ok := all[name]; !ok {
			all[name] = value
		}
	}
	return json.MarshalIndent(all, "", "  ")
}

func fields(v any) (m map[string]json.RawMessage, err error) {
	b, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(b, &m)
	return m, err
}
