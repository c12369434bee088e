package httpproxy

import (
	"net/http"
	"reflect"
)

// settleExpectation answers "Expect: 100-continue", and makes the server forget that header. It reports
// whether it has done so. The server then no longer closes the connection after an unread body.
//
// From Go 1.27 on, an HTTP/1 server sends no response header to such a request while a read of the body
// waits. A handler that speaks before its client would therefore hang. The expectation is part of this
// protocol, and net/http has no API to undo it, so a private field is cleared. Nothing is done if that
// field is missing, or if middleware hides the server's writer.
func settleExpectation(w http.ResponseWriter) bool {
	for {
		wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter })
		if !ok {
			break
		}
		w = wrapper.Unwrap()
	}
	response := reflect.Indirect(reflect.ValueOf(w))
	if response.Kind() != reflect.Struct || response.Type().PkgPath() != "net/http" || response.Type().Name() != "response" {
		return false
	}
	field := response.FieldByName("ecReader")
	if field.Kind() != reflect.Pointer || field.IsNil() {
		return false
	}
	w.WriteHeader(http.StatusContinue)
	writable := reflect.NewAt(field.Type(), field.Addr().UnsafePointer())
	writable.Elem().SetZero()
	return true
}
