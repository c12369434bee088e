package hop

import (
	"net/http"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// EncodeHeader returns a snapshot of h. It keeps the fields without values, which suppress a default.
func EncodeHeader(h http.Header) []*wire.ForwardField {
	// Every request comes here, so the fields share their allocations.
	count, size := 0, 0
	for _, values := range h {
		count += len(values)
		for _, v := range values {
			size += len(v)
		}
	}
	fields, store := make([]*wire.ForwardField, 0, len(h)), make([]wire.ForwardField, len(h))
	all, text := make([][]byte, 0, count), make([]byte, 0, size)
	for name, values := range h {
		for _, v := range values {
			text = append(text, v...)
			all = append(all, text[len(text)-len(v):])
		}
		f := &store[len(fields)]
		f.Name, f.Values = name, all[len(all)-len(values):]
		fields = append(fields, f)
	}
	return fields
}

// DecodeHeader undoes EncodeHeader.
func DecodeHeader(fields []*wire.ForwardField) http.Header {
	h := make(http.Header, len(fields))
	DecodeInto(h, fields)
	return h
}

// DecodeInto sets the fields in h.
func DecodeInto(h http.Header, fields []*wire.ForwardField) {
	for _, f := range fields {
		var values []string
		for _, v := range f.GetValues() {
			values = append(values, string(v))
		}
		h[f.GetName()] = values
	}
}

// FillIn adds the fields of from that h lacks. Each cookie counts as a field of its own. The same
// middleware may have run on both nodes, and the values in h are the ones that the handler knows.
func FillIn(h, from http.Header) {
	for name, values := range from {
		if _, ok := h[name]; !ok {
			h[name] = slices.Clone(values)
		} else if name == "Set-Cookie" {
			missing := slices.DeleteFunc(slices.Clone(values), func(cookie string) bool {
				prefix := cookie[:strings.IndexByte(cookie, '=')+1]
				return slices.ContainsFunc(h[name], func(c string) bool { return strings.HasPrefix(c, prefix) })
			})
			h[name] = append(missing, h[name]...)
		}
	}
}
