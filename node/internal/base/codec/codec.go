// Package codec encodes the values of users. It refuses the values that JSON would silently alter, and keeps
// the stored fields that a type lacks.
package codec

import "encoding/json"

// A Codec is the Codec of package node/call. Nil stands for JSON.
type Codec interface {
	Marshal(v any) ([]byte, error)
	Unmarshal(data []byte, v any) error
}

// Encode is Marshal, followed by Check if the codec is JSON.
func Encode[T any](c Codec, v *T) ([]byte, error) {
	data, err := Marshal(c, v)
	if err == nil && c == nil {
		err = Check(v, data)
	}
	return data, err
}

// Marshal encodes *v.
func Marshal[T any](c Codec, v *T) ([]byte, error) {
	if c == nil {
		return json.Marshal(v) // A pointer also has the MarshalJSON methods of pointer receivers.
	}
	return c.Marshal(*v)
}

// Decode is the inverse of Encode.
func Decode[T any](c Codec, data []byte) (v T, err error) {
	if c == nil {
		err = json.Unmarshal(data, &v)
	} else {
		err = c.Unmarshal(data, &v)
	}
	return v, err
}
