package call

import (
	"bytes"
	"fmt"
)

// A Codec encodes the requests and results of a method. It must be safe for concurrent use.
type Codec interface {
	// Marshal encodes a request or a result. The returned bytes must not change afterwards.
	Marshal(v any) ([]byte, error)
	// Unmarshal decodes data into v, which points to a zero request or result. It must not change
	// or keep data.
	Unmarshal(data []byte, v any) error
}

// Bytes is the codec of a Method[[]byte, []byte]. It passes a copy of the bytes.
var Bytes Codec = bytesCodec{}

type bytesCodec struct{}

func (bytesCodec) Marshal(v any) ([]byte, error) {
	b, ok := v.([]byte)
	if !ok {
		return nil, fmt.Errorf("call.Bytes encodes only []byte, not %T", v)
	}
	return bytes.Clone(b), nil
}

func (bytesCodec) Unmarshal(data []byte, v any) error {
	b, ok := v.(*[]byte)
	if !ok {
		return fmt.Errorf("call.Bytes decodes only into *[]byte, not %T", v)
	}
	*b = append([]byte(nil), data...)
	return nil
}
