//go:build integration

package compat_test

import (
	"encoding"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Handler keeps the routes, status codes, JSON fields and JSON names of states of every release.
func TestGolden_Handler(t *testing.T) {
	facts := typeFacts("Status", reflect.TypeFor[node.Status]())
	facts = append(facts, typeFacts("Stats", reflect.TypeFor[node.Stats]())...)
	for _, state := range []any{
		node.StateStarting, node.StateRunning, node.StateFailed, node.StateRemoved, node.StateClosed,
		node.MemberAlive, node.MemberSuspect, node.MemberFailed, node.MemberLeft,
		node.JobWaiting, node.JobRunning, node.JobDone,
	} {
		b, _ := json.Marshal(state)
		facts = append(facts, fmt.Sprintf("%T %d is %s", state, state, b))
	}
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		c.AwaitSettled()
		h := c.Node(0).Handler()
		facts = append(facts, routeFacts(h, "running")...)
		var status any
		if err := json.Unmarshal(serve(h, http.MethodGet, "/status").Body.Bytes(), &status); err != nil {
			t.Fatal(err)
		}
		facts = append(facts, valueFacts("/status ", status)...)
		c.Close(0)
		facts = append(facts, routeFacts(h, "closed")...)
	})
	wantFacts(t, "handler.txt", facts)
}

func serve(h http.Handler, method, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, path, nil))
	return w
}

func routeFacts(h http.Handler, state string) (facts []string) {
	for _, path := range []string{"/livez", "/readyz", "/startupz", "/status"} {
		for _, method := range []string{http.MethodGet, http.MethodHead} {
			w := serve(h, method, path)
			facts = append(facts, fmt.Sprintf("%s: %s %s %d %s", state, method, path, w.Code, w.Header().Get("Content-Type")))
		}
	}
	return facts
}

// valueFacts lists the path and JSON type of every value in a response.
func valueFacts(path string, v any) (facts []string) {
	switch v := v.(type) {
	case map[string]any:
		for name, field := range v {
			facts = append(facts, valueFacts(path+"."+name, field)...)
		}
	case []any:
		facts = append(facts, path+" array")
		for _, element := range v {
			facts = append(facts, valueFacts(path+"[]", element)...)
		}
	default:
		facts = append(facts, fmt.Sprintf("%s %T", path, v))
	}
	return facts
}

// typeFacts lists the JSON tag and kind of every field, including those that a healthy node omits.
func typeFacts(path string, t reflect.Type) (facts []string) {
	switch {
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return []string{path + " text"}
	case t.Kind() == reflect.Pointer:
		return typeFacts(path, t.Elem())
	case t.Kind() == reflect.Slice:
		return typeFacts(path+"[]", t.Elem())
	case t.Kind() == reflect.Map:
		return typeFacts(path+"{}", t.Elem())
	case t.Kind() != reflect.Struct:
		return []string{path + " " + t.Kind().String()}
	}
	for _, f := range reflect.VisibleFields(t) {
		if f.IsExported() && !f.Anonymous {
			tag := strings.Replace(f.Tag.Get("json"), ",omitempty", "?", 1)
			facts = append(facts, typeFacts(path+"."+tag, f.Type)...)
		}
	}
	return facts
}
